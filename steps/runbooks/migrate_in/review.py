"""Finds what would fail late in a move, or would break an application after it. It only reads."""

from collections.abc import Collection
from dataclasses import dataclass, field

from steps.clients.mysql.connection import Connection
from steps.cluster.model.config.native_password import NATIVE_PASSWORD, native_password_setting
from steps.cluster.model.move_record import Move
from steps.cluster.operations.restarts.restart_plan import too_few_servers
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice, Risk
from steps.core.blocker import Refusal, split_blockers
from steps.core.submission import submit
from steps.core.text import join_names
from steps.migration.accounts import Accounts
from steps.migration.behavior import Behavior
from steps.migration.fence import choose_fence
from steps.migration.logins import login_blockers
from steps.migration.other_writers import exempt_obstacles, find_other_writers
from steps.migration.source import Schemas
from steps.runbooks.migrate_in.runbook import RUNBOOK


@dataclass(kw_only=True)
class Review:
    """Collects the results of the checks that are called.

    Attributes:
        is_new: Whether the run takes a new copy of the source.
        follows: Whether the move will end with a cut-over.
        advice: The cures that are not part of a refusal.
        later_cures: The cures for what does not stop this run.
    """

    source: Connection
    target: Connection
    cluster: ClusterSnapshot
    move: Move
    accounts: Accounts
    is_new: bool
    follows: bool
    refusals: list[Refusal] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    advice: list[Advice] = field(default_factory=list)
    later_cures: list[Advice] = field(default_factory=list)

    def check_accounts(self, requested_hosts: Collection[str]) -> None:
        accounts = self.accounts
        self.refusals += accounts.obstacles
        self.warnings += accounts.describe()
        mapped = {name for old in accounts.origins.values() for name in (old[1], "@".join(old))}
        unused = [old for old in requested_hosts if old not in mapped]
        if unused and not accounts.obstacles:
            self.refusals.append(f"no account that can log in matches {join_names(unused)}: correct map-hosts")
        if NATIVE_PASSWORD in accounts.lacking_plugins and native_password_setting(self.target):
            self.advice.append(self._enable_native_password())

    def _enable_native_password(self) -> Advice:
        why = f"Enable {NATIVE_PASSWORD}, which restarts the servers. MySQL 9 no longer has it."
        cluster = self.cluster.cluster
        needs_outage = bool(too_few_servers(cluster.server_count))
        settings = f"{NATIVE_PASSWORD}=ON"
        return submit(
            "set-config", why, Risk.DOWNTIME, cluster=cluster.name, settings=settings, allow_outage=needs_outage or None
        )

    def check_behavior(self, accepted: Collection[str]) -> None:
        """Refuse what would spoil a new copy, and warn about what can be cured until the cut-over."""
        behavior = Behavior(self.source, self.target, Schemas.of(self.move), self.cluster)
        urgent = [*behavior.functions(), *behavior.system_time_zone()]
        later = [*login_blockers(self.source, self.accounts, self.move, self.cluster)]
        later += behavior.settings(is_copied=not self.is_new)
        if self.is_new:
            unaccepted, warnings = split_blockers(urgent, accepted)
            self.refusals += unaccepted
            self.warnings += warnings
        else:
            later += urgent
        start = "cut-over will refuse while" if self.follows else "The applications may fail, because"
        self.warnings += [f"{start} {each.text}." for each in later]
        cures = [advice for each in later for advice in each.advice]
        # A move that has ended cannot copy its accounts again.
        self.later_cures += [each for each in cures if self.follows or each.runbook != RUNBOOK.name]

    def check_other_writers(self) -> None:
        fence = choose_fence(self.source, self.move)
        others = find_other_writers(self.source, by_schema=fence.by_schema)
        # The copy would lack a prepared transaction, and its commit would then stop the channel.
        if others.prepared and self.is_new:
            self.refusals.append(others.prepared)
        later = [each for each in others.obstacles if each not in self.refusals]
        later += exempt_obstacles(self.source, self.accounts, by_schema=fence.by_schema)
        later += [blocker.text for blocker in fence.blockers]
        self.warnings += [*(f"cut-over will refuse while {each}." for each in later), *others.unchecked]
