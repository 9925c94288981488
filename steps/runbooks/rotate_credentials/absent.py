"""Gives the servers outside the group the passwords that the group has."""

from collections.abc import Collection, Mapping, Sequence

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.absent_servers import all_servers, unlogged, visit_servers
from steps.cluster.state.primary import primary_session
from steps.core.errors import StepError
from steps.core.log import log
from steps.runbooks.rotate_credentials.plan import StoredAccount
from steps.runbooks.rotate_credentials.servers import alter_accounts, read_stored

_SET = "%s@%s IDENTIFIED WITH %s AS %s"
_CATCHES_UP = """
SELECT 1 FROM performance_schema.replication_group_members
WHERE member_id = @@server_uuid AND member_state = 'RECOVERING'
UNION SELECT 1 FROM performance_schema.replication_applier_status
WHERE service_state = 'ON' AND channel_name <> 'group_replication_applier'
"""


def copy_passwords(cluster: ClusterHandle, pods: Collection[str], users: Collection[str]) -> Mapping[str, str]:
    """Make these servers accept exactly the group's passwords. Return the reason for each one where that failed."""
    with primary_session(cluster) as primary:
        in_group = [stored for user in users if (stored := read_stored(primary, user))]

    def copy(pod: str, server: Connection) -> None:
        for accounts in in_group:
            _copy_user(pod, server, accounts)

    addresses = all_servers(cluster)
    return visit_servers(cluster, {pod: addresses.get(pod, "") for pod in pods}, copy)


def _copy_user(pod: str, server: Connection, in_group: Sequence[StoredAccount]) -> None:
    by_host = {each.host: each for each in in_group}
    for own in read_stored(server, in_group[0].user):
        wanted = by_host.get(own.host, in_group[0])  # A host that the group has dropped must lose its password too.
        if {own.current, own.old} == {wanted.current, wanted.old}:
            continue
        if wanted.old and query(server, _CATCHES_UP):
            # If it applied the group's RETAIN just before ours, it would keep the two passwords in the wrong order.
            raise StepError("it is still catching up")
        with unlogged(server):
            _set_passwords(server, own, wanted)
        log("password-copied", user=own.user, pod=pod)


def _set_passwords(server: Connection, own: StoredAccount, wanted: StoredAccount) -> None:
    account = (own.user, own.host)
    alter_accounts(server, _SET, [(*account, wanted.plugin, wanted.current)])
    if wanted.old:
        # The old password must be the primary one, or the group's RETAIN would discard it when the server rejoins.
        alter_accounts(server, f"{_SET} RETAIN CURRENT PASSWORD", [(*account, wanted.plugin, wanted.old)])
    else:
        alter_accounts(server, "%s@%s DISCARD OLD PASSWORD", [account])
