"""Reads and changes the passwords on a cluster's servers. Statements contain only hashes."""

from collections.abc import Callable, Sequence
from dataclasses import replace

lazy import mysql.connector

from steps.clients.kube.pods import is_ready, name_of
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, refuses_statement, session
from steps.clients.mysql.password_hash import hash_like, matches
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import credentials_for
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.absent_servers import all_servers
from steps.cluster.state.operator.accounts import pods_with_accounts
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import Topology, read_views, server_addresses
from steps.core.errors import StepError, Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import poll
from steps.runbooks.rotate_credentials.plan import StoredAccount
from steps.runbooks.rotate_credentials.secret import OPERATOR, ROOT, read_secret

LOCK_SECONDS = 20
_ACCOUNTS_SQL = """
SELECT CAST(host AS CHAR), CAST(plugin AS CHAR), CAST(authentication_string AS CHAR),
  CAST(COALESCE(user_attributes ->> '$.additional_password', '') AS CHAR)
FROM mysql.user WHERE user = %s AND plugin LIKE '%password' AND authentication_string <> '' ORDER BY 1
"""


class Servers:
    """The members and read replicas of one cluster.

    Attributes:
        login: The operator's account, which also works if the root Secret was changed before MySQL. If the group
            rejects that account, root is used. A pending password is tried after the Secret's current one.
        seconds: Timeout for all servers to apply a change.
    """

    def __init__(self, kube: Kube, cluster: Cluster, seconds: float) -> None:
        self._cluster, self.seconds = ClusterHandle(kube, cluster.name), seconds
        self._previous_login: Credentials | None = None
        self._present: set[str] | None = None
        accepted = []
        for account in (OPERATOR, ROOT):
            secret = read_secret(kube, cluster, account)
            for password in filter(None, (secret.password, secret.pending)):
                self.login = replace(credentials_for(kube, cluster, secret.user, password), eventual=True)
                views = read_views(self.addresses(), self.login)[0]
                # A server outside the group may still accept a password that the group has replaced.
                if any(view.has_quorum for view in views.values()):
                    return
                accepted += [self.login] if views else []
        self.login = next(iter(accepted), self.login)

    def addresses(self) -> dict[str, str]:
        found = server_addresses(pods_with_accounts(self._cluster))
        return found if self._present is None else {pod: found.get(pod, "") for pod in sorted(self._present)}

    def skip_absent(self, topology: Topology) -> list[str]:
        """From now on use only the ONLINE members and the ready read replicas. Return the other servers."""
        pods = pods_with_accounts(self._cluster)
        members = {*topology.views, *topology.unreachable}
        self._present = {name_of(pod) for pod in pods if is_ready(pod)} - members
        self._present |= topology.online_pods & set(topology.views)
        return sorted(all_servers(self._cluster).keys() - self._present)

    def read(self, user: str) -> dict[str, list[StoredAccount]]:
        """Return the accounts with this user name on each server, by pod name."""
        found = {}
        for pod, address in self.addresses().items():
            if not address:
                raise Temporary(f"{pod} has no address yet")
            try:
                found[pod] = _read_as(self.login, pod, address, user)
            except StepError:
                if self._previous_login is None:
                    raise
                # This server may not have applied the change of the login's password yet.
                found[pod] = _read_as(self._previous_login, pod, address, user)
        return found

    def add_password(self, user: str, password: str) -> None:
        """Make `password` the primary password of all of a user's hosts, and keep the current one as the secondary.

        Hosts that already have it are skipped, because a second RETAIN would remove their old password.
        """
        self._set(user, password, " RETAIN CURRENT PASSWORD")
        log("password-added", user=user)

    def replace_password(self, user: str, password: str) -> None:
        """Replace the password of all of a user's hosts, if the user exists."""
        self._set(user, password, "")

    def discard_old(self, user: str) -> None:
        """Discard the secondary password of all of a user's hosts."""
        with primary_session(self._cluster.with_credentials(self.login)) as connection:
            accounts = [(user, each.host) for each in read_stored(connection, user) if each.old]
            alter_accounts(connection, "%s@%s DISCARD OLD PASSWORD", accounts)
        self._wait(user, lambda account: not account.old)
        log("password-discarded", user=user)

    def verify_login(self, user: str, password: str) -> None:
        """Log in to every server. Raise StepError if one rejects the password."""
        for pod, address in self.addresses().items():
            with session(address, SERVER_PORT, replace(self.login, user=user, password=password), what=pod):
                pass

    def _set(self, user: str, password: str, retain: str) -> None:
        with primary_session(self._cluster.with_credentials(self.login)) as connection:
            outdated = [each for each in read_stored(connection, user) if not matches(each.current, password)]
            accounts = [(user, each.host, each.plugin, hash_like(each.current, password)) for each in outdated]
            alter_accounts(connection, f"%s@%s IDENTIFIED WITH %s AS %s{retain}", accounts)
        if user == self.login.user:
            self._previous_login = self.login
            self.login = replace(self.login, password=password)
        self._wait(user, lambda account: matches(account.current, password))

    def _wait(self, user: str, condition: Callable[[StoredAccount], bool]) -> None:
        logged: list[str] = []
        for _ in poll(self.seconds, interval=0.2):
            pods = [pod for pod, accounts in self.read(user).items() if not all(map(condition, accounts))]
            if not pods:
                return
            if pods != logged:
                log("condition-unmet", goal=f"every server has applied the change of {user}", missing=", ".join(pods))
                logged = pods
        raise TimedOut(
            f"{', '.join(pods)} did not apply the change of {user} within {self.seconds:.0f} s. Run check-cluster, "
            "then run this runbook again with the same parameters. It resumes where it stopped."
        )


def _read_as(login: Credentials, pod: str, address: str, user: str) -> list[StoredAccount]:
    with session(address, SERVER_PORT, login, what=pod) as connection:
        return read_stored(connection, user)


def read_stored(connection: Connection, user: str) -> list[StoredAccount]:
    return [StoredAccount(user, *map(str, row)) for row in query(connection, _ACCOUNTS_SQL, [user])]


def alter_accounts(connection: Connection, clause: str, accounts: Sequence[Sequence[str]]) -> None:
    """Change several accounts atomically. IF EXISTS keeps a server without one of them from stopping replication."""
    if not accounts:
        return
    statement = "ALTER USER IF EXISTS " + ", ".join([clause] * len(accounts))
    # A statement that outlived its client behind a backup's lock could run after the retry's, and RETAIN twice.
    query(connection, f"SET SESSION lock_wait_timeout = {LOCK_SECONDS}")
    try:
        query(connection, statement, [value for account in accounts for value in account])
    except mysql.connector.Error as error:
        if error.errno == mysql.connector.errorcode.ER_LOCK_WAIT_TIMEOUT:
            raise Temporary("A lock, such as a backup's, blocks ALTER USER. Wait for its holder, or stop it.") from None
        if not refuses_statement(error):
            raise
        # Omit the server's message, because it can quote the statement.
        raise StepError(
            f"MySQL rejected ALTER USER for {accounts[0][0]} with error {error.errno}, and did not change it. "
            f"Look up the error with `perror {error.errno}`, then run this runbook again."
        ) from None
