"""The blockers of a move whose cure is SQL, and the names under which blockers can be accepted."""

from steps.clients.kube.pods import name_of
from steps.cluster.state.operator.accounts import sql_command
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import manual
from steps.core.blocker import Blocker
from steps.core.text import capitalized, sentence

FUNCTIONS = "functions"
LOGINS = "logins"
SERVER_VARIABLES = "settings"
STAYING_SCHEMAS = "staying-schemas"
TIME_ZONE = "time-zone"


def cured_on_source(seen: str, *statements: str, cure: str = "run on the source", name: str = "") -> Blocker:
    """Return a blocker that statements on the source remove. They must run in one session."""
    action = "\n".join([f"{capitalized(cure)}:", *(f"{each};" for each in statements)])
    return Blocker.of(seen, f"{cure}: {'; '.join(statements)}", manual(action, sentence(seen)), name=name)


def cured_on_members(seen: str, cluster: ClusterSnapshot, sql: str, *, cure: str, name: str) -> Blocker:
    """Return a blocker that SQL removes which does not replicate, and so must run on each member."""
    commands = [sql_command(cluster.cluster.namespace, name_of(pod), sql) for pod in cluster.servers]
    advice = manual("\n".join([f"{capitalized(cure)} on each member:", *commands]), sentence(seen))
    return Blocker.of(seen, f"{cure} on each member", advice, name=name)
