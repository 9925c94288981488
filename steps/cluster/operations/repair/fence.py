"""The write fence: with a member action disabled, a new primary stays read-only.

MySQL Shell's `fenceWrites()` uses that if another cluster may have taken over the writes.
"""

from dataclasses import replace

from steps.clients.mysql.gtid import uuids_of
from steps.cluster.operations.repair.state import Survey
from steps.cluster.state.activity.load import MEMBER_ACTION
from steps.cluster.state.restores.recovery import CHANNEL

FENCE = "the write fence"
"""Its entry in `Status.lockouts`."""
ACCEPT = "write-fence"
ENABLE_SQL = f"SELECT group_replication_enable_member_action('{MEMBER_ACTION}', 'AFTER_PRIMARY_ELECTION')"
REFUSAL = (
    f"the member action {MEMBER_ACTION} is disabled and no member accepts writes, so the cluster may be fenced on "
    f"purpose: if no other cluster has taken over its writes, set accept={ACCEPT}"
)


def is_fenced(survey: Survey) -> bool:
    """Return whether the fence is in effect. If a primary takes writes, it only waits for the next election."""
    # A server outside the group may have missed a change of the action.
    pods = [pod for group in survey.groups for pod in group] or list(survey.servers)
    servers = [survey.servers[pod] for pod in pods]
    takes_writes = any(each.is_primary and each.view.writable and "read_only" not in each.lockouts for each in servers)
    return any(each.keeps_read_only for each in servers) and not (takes_writes and survey.groups)


def as_standby(survey: Survey) -> Survey:
    """Return the survey of a cluster that is meant to be fenced. A repair then turns off only `super_read_only`."""
    servers = {
        pod: replace(
            status,
            keeps_read_only=False,
            lockouts=tuple(name for name in status.lockouts if name not in (FENCE, "read_only")),
            # Like the channel of a move, that of the follower may be removed.
            channels=tuple(name for name in status.channels if name != CHANNEL),
            has_move_channel=status.has_move_channel or CHANNEL in status.channels,
            channel_errors={name: error for name, error in status.channel_errors.items() if name != CHANNEL},
        )
        for pod, status in survey.servers.items()
    }
    replayed = {uuid for status in servers.values() for uuid in uuids_of(status.executed)} - survey.server_uuids
    return replace(survey, servers=servers, move_uuids=tuple(sorted(replayed)), is_standby=True)
