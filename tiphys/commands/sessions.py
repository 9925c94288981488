"""``tiphys sessions``: who blocks whom in a cluster, read through the Kubernetes API without a workflow."""

import json
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import click

from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.clients.mysql.connection import SERVER_PORT, Credentials
from steps.cluster.health.finding import CRITICAL, Finding, advice_of
from steps.cluster.health.stalls.cures import Cures
from steps.cluster.health.stalls.findings import judge_sessions, judge_shortages
from steps.cluster.health.stalls.screen import screen
from steps.cluster.health.stalls.waits import find_pileups
from steps.cluster.model.resource import Cluster
from steps.cluster.state.activity.model import MemberActivity, Session
from steps.cluster.state.activity.read import PodAddress, activity_session, query_activity, within_limit
from steps.core import advice
from steps.core.errors import StepError
from steps.core.terminal import standard_streams, unescaped
from steps.core.text import wrapped
from steps.core.threads import map_in_threads
from tiphys.clients.mysql_login import forwarded_root_login
from tiphys.clients.user import UserClient, safe
from tiphys.commands import completion
from tiphys.commands.runs import cluster_options
from tiphys.errors import ToolError

WATCH_SECONDS = 2
_SESSION_KEYS = (
    *("id", "user", "host", "client", "run", "seconds", "command_seconds", "statement", "last_statement"),
    *("in_transaction", "rows_modified", "table_locks", "waits_for"),
)


@click.command()
@click.option(
    "-c", "--cluster", "name", metavar="NAME", required=True, shell_complete=completion.clusters, help="MySQL cluster."
)
@click.option("--watch", is_flag=True, help=f"Read again every {WATCH_SECONDS} seconds, until Ctrl-C.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON, with --watch one line for each reading.")
@click.option("--show-values", is_flag=True, help="Show statements with their values, which may be confidential.")
@cluster_options
def sessions(cluster: UserClient, name: str, watch: bool, as_json: bool, show_values: bool) -> None:
    """Show who blocks whom, the oldest transactions and the connections.

    It reads all members and changes nothing. If the cluster has a stall, it ends with the command that cures it.
    """
    try:
        resource = Cluster(cluster.get("innodbclusters", safe(name, "cluster")))
    except NotFound as error:
        message = f"Namespace {cluster.namespace} has no cluster {name!r:.70}. `tiphys clusters -A` lists all."
        raise NotFound(message) from error
    credentials = replace(forwarded_root_login(cluster, resource), waits_if_full=True)
    cures = Cures(name, cluster.namespace)

    def show() -> list[MemberActivity]:
        pods = sorted(map(name_of, cluster.servers(name)))
        members = map_in_threads(lambda pod: _read(cluster, pod, credentials, show_values), pods)
        findings = [*judge_sessions(members, cures), *judge_shortages(members, cures)]
        findings.sort(key=lambda each: each.severity != CRITICAL)
        if as_json:
            click.echo(json.dumps(_document(members, findings, cures), indent=None if watch else 2))
            return members
        if watch and sys.stdout.isatty():
            with standard_streams(unescaped):
                click.clear()
        heading = f"Sessions of {name} at {datetime.now(UTC):%H:%M:%S} UTC"
        click.echo("\n".join([heading, "", *screen(members), "", *_conclusion(members, findings, cures)]))
        return members

    if watch:
        with suppress(KeyboardInterrupt):
            while True:
                show()
                time.sleep(WATCH_SECONDS)
    elif all(each.error for each in show()):
        raise ToolError(f"No member of {name} could be read.")


def _read(api: UserClient, pod: str, credentials: Credentials, show_values: bool) -> MemberActivity:
    def read() -> MemberActivity:
        with (
            forward(api, pod, SERVER_PORT) as port,
            activity_session(PodAddress(pod, LOOPBACK), credentials, port) as connection,
        ):
            return query_activity(connection, pod, detailed=True, values=show_values)

    try:
        return within_limit(pod, read)
    except Forbidden:
        raise
    except StepError as error:
        return MemberActivity(pod=pod, error=str(error))


def _next(members: Sequence[MemberActivity], findings: Sequence[Finding], cures: Cures) -> list[advice.Advice]:
    """Return the cures of the first finding. Those of the others may not be needed afterwards."""
    if findings:
        return advice.ranked(advice_of(cures.cluster, findings[:1]))
    has_primary = any(each.load.is_primary for each in members)
    if not has_primary or not all(each.is_complete for each in members):
        return [advice.check_cluster(cures.cluster, "The group has no primary, or not all locks could be read.")]
    return []


def _conclusion(members: Sequence[MemberActivity], findings: Sequence[Finding], cures: Cures) -> list[str]:
    if entries := _next(members, findings, cures):
        checks = ", ".join(dict.fromkeys(each.check for each in findings))
        heading = wrapped(f"Found: {checks}. Next:") if checks else ["Next:"]
        return [*heading, *advice.lines(entries[:1], cures.namespace)]
    return ["No stall was found. check-cluster also examines the Routers and the group."]


def _document(members: Sequence[MemberActivity], findings: Sequence[Finding], cures: Cures) -> dict[str, Any]:
    return {
        "cluster": cures.cluster,
        "at": datetime.now(UTC).isoformat(timespec="seconds"),
        "members": [_member_values(each) for each in members],
        "lock_waits": [
            {
                "pod": each.member.pod,
                "severity": each.severity,
                "seconds": each.seconds,
                "blockers": [root.id for root in each.roots],
                "waiters": [waiter.id for waiter in each.waiters],
            }
            for each in find_pileups(members)
        ],
        "findings": [each.in_namespace(cures.namespace).as_json() for each in findings],
        "next": [each.as_json() for each in _next(members, findings, cures)],
    }


def _member_values(member: MemberActivity) -> dict[str, Any]:
    if member.error:
        return {"pod": member.pod, "error": member.error}
    return {
        "pod": member.pod,
        "is_primary": member.load.is_primary,
        "max_connections": member.load.max_connections,
        "history_length": member.load.history_length,
        "applier_queue": member.load.applier_queue,
        "accounts": [each._asdict() for each in member.load.accounts],
        "sessions": [_session_values(each) for each in member.sessions.values()],
    }


def _session_values(session: Session) -> dict[str, Any]:
    values = {key: getattr(session, key) for key in _SESSION_KEYS}
    return values | {"owner": session.owner.name.lower(), "blocked_by": sorted(session.blocked_by)}
