"""The repair of a group that is down, has lost its quorum or lacks members: survey, plan and actions."""
