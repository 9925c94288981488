"""Finds the copied accounts that cannot log in through a Router. It reads their definitions, and tries no login."""

import re
from collections.abc import Collection, Iterator, Mapping
from ipaddress import ip_address, ip_network

from steps.backups.dump_format.ddl_writer import sql_account
from steps.clients.kube.pods import has_ended
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.name_pattern import like_pattern
from steps.cluster.model.move_record import Move
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.blocker import Blocker
from steps.core.errors import BadParameters
from steps.core.parameters import Text
from steps.core.submission import submit
from steps.core.text import join_names
from steps.migration.accounts import Account, Accounts
from steps.migration.blockers import LOGINS, cured_on_source

HOST_MAP = Text("pairs such as localhost=%, separated by commas", "A-Za-z0-9_$.%:/@=, -", 4000)
_REQUIREMENTS = "SELECT CAST(user AS CHAR), CAST(host AS CHAR), CAST(plugin AS CHAR), ssl_type FROM mysql.user"
_ANY_HOST = "%"


def parse_host_map(text: str) -> dict[str, str]:
    """Parse ``HOST=NEW`` and ``USER@HOST=NEW``, separated by commas."""
    hosts = {}
    for pair in filter(str.strip, text.split(",")):
        old, _, new = (part.strip() for part in pair.partition("="))
        if not old or not re.fullmatch(r"[\w.%:/-]+", new):
            raise BadParameters(f"map-hosts: {pair.strip()!r} is invalid. Write localhost=% or app@localhost=10.%.")
        user, at, host = old.rpartition("@")
        hosts[f"{user}{at}{host.lower()}"] = new.lower()
    return hosts


def login_blockers(source: Connection, accounts: Accounts, move: Move, cluster: ClusterSnapshot) -> Iterator[Blocker]:
    # Without Routers, the servers' addresses show which network the pods are in.
    pods = [pod for pod in cluster.routers if not has_ended(pod)] or cluster.servers
    routers = list(server_addresses(pods).values())
    copied = [account for account in accounts.unlock if account in accounts.wanted]
    reachable = {user: host for user, host in accounts.unlock if _admits_all(host, routers)}
    to_map: dict[str, Account] = {}
    for account in copied:
        user, host = account
        if _admits_all(host, routers):
            continue
        if user in reachable or user in to_map:
            other = f"{user}@{reachable.get(user, _ANY_HOST)}"
            seen = f"through a Router, the clients of {user}@{host} would log in as {other}"
            yield Blocker.of(seen, "check that its password and privileges suit them", name=LOGINS)
        else:
            to_map[user] = accounts.origins.get(account, account)
    if to_map:
        yield _unreachable(to_map.values(), move)
    origins = {accounts.origins.get(account, account) for account in copied}
    for user, host, plugin, tls in query(source, _REQUIREMENTS):
        if (user, host) in origins:
            yield from _requirement_blockers((user, host), plugin, tls)


def _admits_all(host: str, addresses: Collection[str]) -> bool:
    """Return whether an account's host matches every Router, also after the pods have got new addresses."""
    if "/" in host:
        try:
            return all(ip_address(each) in ip_network(host, strict=False) for each in addresses)
        except ValueError:
            return False
    return "%" in host and all(map(like_pattern(host).fullmatch, addresses))


def _unreachable(accounts: Collection[Account], move: Move) -> Blocker:
    names = ["@".join(account) for account in accounts]
    seen = f"the servers see a Router's address, so these accounts cannot log in: {join_names(names, 50)}"
    pairs = _as_parameter({**move.host_map, **dict.fromkeys(names, _ANY_HOST)})
    if HOST_MAP.problem(pairs):
        return Blocker.of(seen, "change their hosts with the parameter map-hosts of migrate-in", name=LOGINS)
    why = f"Let {join_names(names)} log in from any host. The servers see only the address of a Router."
    advice = submit("migrate-in", why, cluster=move.cluster, source=move.secret, map_hosts=pairs)
    return Blocker.of(seen, f"run migrate-in with map-hosts={pairs}", advice, name=LOGINS)


def _as_parameter(hosts: Mapping[str, str]) -> str:
    return ",".join(f"{old}={new}" for old, new in hosts.items())


def _requirement_blockers(account: Account, plugin: str, tls: str) -> Iterator[Blocker]:
    name = "@".join(account)
    if plugin == "auth_socket":
        seen = f"{name} is identified by its Unix socket, which a Router does not pass on"
        yield Blocker.of(seen, "give it a password on the source", name=LOGINS)
    if tls in ("X509", "SPECIFIED"):
        seen = f"{name} requires a client certificate or a cipher, but a Router makes its own TLS connection"
        cure = "if its password is enough, run on the source"
        yield cured_on_source(seen, f"ALTER USER {sql_account(account)} REQUIRE SSL", cure=cure, name=LOGINS)
