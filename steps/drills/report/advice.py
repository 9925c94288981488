"""Derives recommendations for a faster failover from the measured phases and the cluster's settings."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from steps.core import advice
from steps.core.submission import submit
from steps.drills.report.timeline import Timeline

_Command = Callable[..., str]

DETECTION_SECONDS = 5.0
"""Group Replication marks a member UNREACHABLE after five seconds without a message. This is not configurable."""
MIN_EXPEL_SECONDS = 1.0
"""Time that the group takes to expel a member if the expel timeout is 0.

Measured on MySQL 9.7.4 with a killed primary, the expulsion took 1.0 s with a timeout of 0, 16.0 s with 1, and 16.2 s
with 5.
"""
POLL_SECONDS = 15.0
"""Interval at which XCom checks whether to expel suspected members. This is not configurable.

The first check runs as soon as a member is suspected, and the second runs one interval later. Measured expulsions
therefore took either about 1 s or about 16 s (see `MIN_EXPEL_SECONDS`).
"""
ROUTER_TTL_SECONDS = 0.5
SWITCHOVER_SECONDS = 0.6
"""Typical write downtime of a planned switchover, measured through a Router with a ttl of 0.5 s."""


@dataclass(frozen=True)
class Advice:
    """A recommendation in the drill report.

    Attributes:
        title: Short summary of the recommended action.
        finding: The measurement, and the setting that explains it.
        change: The command or setting to apply. Empty if there is none.
        gain_seconds: Expected reduction in write downtime. None if no reduction can be estimated for this drill.
        price: The trade-off of the change.
        setting: The server setting that `change` applies, if nothing else is needed.
    """

    title: str
    finding: str
    change: str
    gain_seconds: float | None
    price: str
    setting: str = ""

    def next_step(self, cluster: str) -> advice.Advice:
        reason = f"{self.title}. {self.price}"
        if self.setting:
            return submit("set-config", reason, cluster=cluster, settings=self.setting)
        return advice.manual(self.change.replace(": tiphys ", ":\ntiphys "), reason)


def advise(
    fault: str,
    timeline: Timeline,
    settings: Mapping[str, str],
    write_downtime: float,
    worst_client: float,
    *,
    cluster: str,
    writable_at: float | None = None,
    outage: bool = False,
    namespace: str = "",
) -> tuple[Advice, ...]:
    """Return recommendations, with the largest expected gain first.

    Oracle's operator does not revert the recommended settings. When it adds a member, MySQL Shell copies the group's
    expel timeout and consistency level to it (`query_group_wide_option_values`, 9.1.0), and leaves the others alone.

    Args:
        settings: Cluster settings by name (see :mod:`steps.drills.target`).
        write_downtime: Longest write downtime, in seconds.
        worst_client: Longest time that any single client had no acknowledged write, in seconds.
        writable_at: Time at which the new primary was first observed to be writable, or None.
        outage: Whether the fault removed quorum. Recovery then depends on the operator, so failover settings do not
            help.
    """

    def command(runbook: str, **parameters: str) -> str:
        return advice.Advice(reason="", runbook=runbook, parameters={"cluster": cluster, **parameters}).command(
            namespace
        )

    lengths = {phase.key: phase.length for phase in timeline.phases}
    items = [*_routing(lengths, settings), *_waiting(write_downtime, worst_client), *_redundancy(lengths)]
    if not outage:
        items += [
            *_expulsion(lengths, settings, command),
            *_planned(fault, write_downtime, command),
            *_backlog(timeline, settings, writable_at, command),
            *_connecting(timeline, writable_at),
            *_isolation(settings, command),
        ]
    return tuple(sorted(items, key=lambda item: -(item.gain_seconds or 0.0)))


def _expulsion(lengths: Mapping[str, float], settings: Mapping[str, str], command: _Command) -> list[Advice]:
    if "unreachable" not in lengths or "left" not in lengths:
        return []
    expel_seconds = lengths["left"]
    timeout = settings.get("group_replication_member_expel_timeout", "")
    if timeout in ("", "0") or expel_seconds < 2 * MIN_EXPEL_SECONDS:
        return []
    unexplained = expel_seconds - float(timeout)
    if unexplained > 2:
        explanation = (
            f" That setting accounts for {float(timeout):.0f} s. The other {unexplained:.1f} s are due to the "
            f"interval at which the group checks suspected members: about {MIN_EXPEL_SECONDS:.0f} s after detection, "
            f"and then every {POLL_SECONDS:.0f} s (measured on MySQL 9.7.4). A timeout above 0 has not expired at "
            "the first check, so the member stays until a later check, whether the timeout is 1 or 5. With a "
            "timeout of 0, the member is expelled at the first check."
        )
    else:
        explanation = " With a timeout of 0, the member is expelled at the group's first check."
    return [
        Advice(
            title="Expel unreachable members immediately",
            finding=(
                f"After detecting the failure, the group waited {expel_seconds:.1f} s before it expelled the "
                f"old primary. group_replication_member_expel_timeout is {timeout} s.{explanation}"
            ),
            setting=(setting := "group_replication_member_expel_timeout=0"),
            change=command("set-config", settings=setting),
            gain_seconds=expel_seconds - MIN_EXPEL_SECONDS,
            price=(
                f"A member that is unreachable for {DETECTION_SECONDS:.0f} s is expelled and must rejoin, even "
                "if the cause was a brief network interruption."
            ),
        )
    ]


def _planned(fault: str, write_downtime: float, command: _Command) -> list[Advice]:
    if fault != "delete-pod" or write_downtime < 2 * SWITCHOVER_SECONDS:
        return []
    return [
        Advice(
            title="Switch the primary before deleting its pod",
            finding=(
                f"The primary's pod was deleted, and writes stopped for {write_downtime:.1f} s. A planned "
                f"switchover interrupts writes for about {SWITCHOVER_SECONDS} s."
            ),
            change=f"Before maintenance, drains and upgrades: {command('switch-primary')}",
            gain_seconds=write_downtime - SWITCHOVER_SECONDS,
            price="The procedure needs an extra step, and it does not help if a node fails unexpectedly.",
        )
    ]


def _backlog(
    timeline: Timeline, settings: Mapping[str, str], writable_at: float | None, command: _Command
) -> list[Advice]:
    """Report an applier backlog if the new primary was slow to become writable after its election.

    The new primary stays read-only until it has applied the backlog, regardless of `group_replication_consistency`.
    That setting only controls whether reads also wait (`primary_election_process_handler` in MySQL's
    primary_election_primary_process.cc).
    """
    elected = timeline.at("elected")
    delay = 0.0 if elected is None or writable_at is None else writable_at - elected
    if delay < 1.0:
        return []
    workers = settings.get("replica_parallel_workers", "")
    more = command("set-config", settings=f"replica_parallel_workers={2 * int(workers)}") if workers.isdigit() else ""
    return [
        Advice(
            title="Reduce the applier backlog on the secondaries",
            finding=(
                f"After its election, the new primary stayed read-only for {delay:.1f} s while it applied "
                f"its backlog (replica_parallel_workers is {workers or 'unknown'})."
            ),
            change="Split large transactions."
            + (f" If CPU cores are idle: {more}\n{command('rolling-restart')}" if more else ""),
            gain_seconds=delay,
            price="The application must commit more often. The group is not affected.",
        )
    ]


def _routing(lengths: Mapping[str, float], settings: Mapping[str, str]) -> list[Advice]:
    delay = lengths.get("routed", 0.0)
    if delay < 1.0:
        return []
    if settings.get("router_notifications") == "ON":
        return [
            Advice(
                title="Check that the Router receives Group Replication notifications",
                finding=f"The Router took {delay:.1f} s to route to the new primary, although it has notifications "
                "enabled and should not wait for its ttl.",
                change="Allow connections from the Routers to the X Protocol port (33060) of every member.",
                gain_seconds=None,
                price="Each Router keeps an X Protocol connection to each member.",
            )
        ]
    ttl = settings.get("router_ttl", "")
    try:
        ttl_is_short = float(ttl) <= ROUTER_TTL_SECONDS
    except ValueError:
        ttl_is_short = False
    if ttl_is_short:
        return [
            Advice(
                title="Enable Group Replication notifications in the Router",
                finding=f"The Router took {delay:.1f} s to route to the new primary, although its ttl is only {ttl} s.",
                change="In the Router's configuration: [metadata_cache] use_gr_notifications=1",
                gain_seconds=None,
                price="Each Router opens an additional X Protocol connection to each member.",
            )
        ]
    ttl_text = f"its ttl is {ttl} s" if ttl else "it does not publish its ttl"
    return [
        Advice(
            title="Refresh the Router's metadata more often",
            finding=f"The Router took {delay:.1f} s to route to the new primary; {ttl_text}.",
            change=f"In the Router's configuration: [metadata_cache] ttl={ROUTER_TTL_SECONDS}, use_gr_notifications=1",
            gain_seconds=delay - ROUTER_TTL_SECONDS,
            price="The Router sends more metadata queries to the members.",
        )
    ]


def _connecting(timeline: Timeline, writable_at: float | None) -> list[Advice]:
    phase = timeline.phase("first-write")
    # Measure the clients' delay only from when the new primary became writable, because no earlier write could succeed.
    delay = 0.0 if phase is None else phase.end - max(phase.start, writable_at or 0.0)
    if delay < 0.5:
        return []
    return [
        Advice(
            title="Reconnect clients without delay",
            finding=f"The first write was acknowledged {delay:.1f} s after the new primary became available "
            "to clients.",
            change="Check how long the application's connection pool keeps broken connections and waits "
            "between retries.",
            gain_seconds=delay - 0.1,
            price="Clients make more connection attempts during an outage.",
        )
    ]


def _waiting(write_downtime: float, worst_client: float) -> list[Advice]:
    if worst_client - write_downtime < 1.0:
        return []
    return [
        Advice(
            title="Set short client timeouts",
            finding=(
                f"Writes resumed after {write_downtime:.1f} s, but one client had no acknowledged write for "
                f"{worst_client:.1f} s because it was still waiting for a response on its old connection."
            ),
            change="connectTimeout=1000 and socketTimeout=2000 (ms), or the equivalent in the application's driver",
            gain_seconds=None,
            price="Statements that run longer than this need their own timeout.",
        )
    ]


def _redundancy(lengths: Mapping[str, float]) -> list[Advice]:
    delay = lengths.get("whole", 0.0)
    if delay < 60.0:
        return []
    return [
        Advice(
            title="Restore full redundancy sooner",
            finding=f"After writes resumed, it took {delay:.0f} s until every member was ONLINE again.",
            change="Check the pod's startup time, its volume attachment, and distributed recovery in the server log.",
            gain_seconds=None,
            price="Until redundancy is restored, a second failure would stop all writes.",
        )
    ]


def _isolation(settings: Mapping[str, str], command: _Command) -> list[Advice]:
    if settings.get("group_replication_unreachable_majority_timeout") != "0":
        return []
    return [
        Advice(
            title="Make an isolated primary fail writes instead of blocking them (general advice)",
            finding=(
                "group_replication_unreachable_majority_timeout is 0, so a primary that loses contact with "
                "the majority blocks its clients' writes indefinitely instead of returning an error."
            ),
            setting=(setting := "group_replication_unreachable_majority_timeout=15"),
            change=command("set-config", settings=setting),
            gain_seconds=None,
            price="An isolated member rolls back its pending transactions and leaves the group.",
        )
    ]
