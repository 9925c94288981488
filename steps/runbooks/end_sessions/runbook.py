"""The declaration of `end-sessions`."""

from steps.core.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(
    name="end-sessions",
    # The run that holds the cluster's locks may be waiting for the same session.
    lock=NO_LOCK,
    limited=False,
    dry_run="Shows the sessions, and what would be rolled back.",
    approval=True,
    cures=True,
    during_move=True,
    on_standby=True,
)

STEPS = {
    "sessions-preflight": ("steps.runbooks.end_sessions.step:sessions_preflight", "Plan the end of sessions."),
    "end-sessions": ("steps.runbooks.end_sessions.step:end_sessions", "End the sessions that stall a cluster."),
}
