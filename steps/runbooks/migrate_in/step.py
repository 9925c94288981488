"""The `migrate-in` step."""

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from uuid import uuid4

import click

from steps.backups.loading.disabled_events import read_events
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import STRICT_MODE_FIX, has_strict_secondary
from steps.backups.loading.strict_mode import strict_mode_advice, strict_mode_obstacle
from steps.backups.restoring.primary import find_primary
from steps.backups.scratch.likeness import missing_time_zones
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import cause_number
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.name_pattern import NameList, split_patterns
from steps.cluster.locks.hold import lock_refusals
from steps.cluster.model import options as shared
from steps.cluster.model.move_record import Move, Phase, active_move, last_move, store, update
from steps.cluster.model.policy.masked import require_unmasked
from steps.cluster.state.facts.read_servers import read_servers
from steps.cluster.state.facts.read_volumes import read_volumes
from steps.cluster.state.move_channel import CHANNEL, read_status
from steps.cluster.state.replication_wait import wait_until_applied
from steps.cluster.state.restores.recovery import remove_channel
from steps.cluster.state.topology import read_topology, server_addresses
from steps.core.advice import Advice, Risk, offer
from steps.core.declare import option_field, parameter, step
from steps.core.errors import BadParameters, StepError
from steps.core.parameters import OBJECT_NAME
from steps.core.submission import submit
from steps.core.termination import fail_on_sigterm
from steps.core.text import counted, format_bytes, join_names, wrapped
from steps.migration.accounts import Accounts, choose_accounts, copy_accounts
from steps.migration.blockers import FUNCTIONS, TIME_ZONE
from steps.migration.channel import exclusive, open_channel
from steps.migration.cluster_source import administrator_of, create_account, drop_account, login_of
from steps.migration.ending import clear_members, open_cluster
from steps.migration.logins import HOST_MAP, parse_host_map
from steps.migration.source import Schemas, SourceServer
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.migrate_in.copy import copy_schemas, drop_copy, dump_of, end_attempt
from steps.runbooks.migrate_in.preflight import UNSUPPORTED, Preflight
from steps.runbooks.migrate_in.rehearsal import NOT_REHEARSED, Rehearsal, Rehearsed
from steps.runbooks.migrate_in.review import Review
from steps.runbooks.migrate_in.runbook import RUNBOOK

SCHEMAS = NameList("patterns of schemas, separated by commas", "A-Za-z0-9_,*?$-", 2000, form="names")
_ACCEPTABLE = (FUNCTIONS, TIME_ZONE)
_FOREIGN_SERVER = (1193, 1273)
"""The errors with which MariaDB and old versions of MySQL reject the variables or the collation of a new session."""


@dataclass(frozen=True, kw_only=True)
class MigrateInOptions(shared.RunOptions):
    source: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Secret with the source's host, port, user, password and optionally ca.crt.",
    )
    from_cluster: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="InnoDBCluster in this namespace to move from, instead of source. The run creates its own account there.",
    )
    include: str | None = option_field(
        type=SCHEMAS, default=None, help="Schemas to move, separated by commas; * and ? are wildcards. Default: all."
    )
    exclude: str | None = option_field(type=SCHEMAS, default=None, help="Schemas to leave out.")
    follow: bool = option_field(type=click.BOOL, default=True, help="Replicate the source's changes after the copy.")
    parallel: int = option_field(type=click.IntRange(1, 16), default=4, help="Number of connections that load rows.")
    pause: bool = option_field(type=click.BOOL, default=False, help="Remove the channel until the next run.")
    start_over: bool = option_field(type=click.BOOL, default=False, help="Drop the cluster's copy, and copy again.")
    abandon: bool = option_field(
        type=click.BOOL, default=False, help="End the move without a cut-over. The copy is kept."
    )
    dry_run: bool = option_field(shared.dry_run)
    rehearse: bool = option_field(
        type=click.BOOL, default=True, help="First try all definitions and accounts on a scratch server."
    )
    map_hosts: str | None = option_field(
        type=HOST_MAP,
        default=None,
        help="New hosts for the copied accounts, such as localhost=% or app@localhost=10.%, separated by commas. Later "
        "runs keep them.",
    )
    accept: str | None = option_field(shared.findings_option(shared.finding_names(FUNCTIONS), _ACCEPTABLE))


@dataclass(frozen=True)
class MigrateInOutputs:
    verdict: str = parameter("planned, refused, following, copied, paused or abandoned.", is_global=True)
    summary: str = parameter("The plan or the result, with the accounts that were not copied.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read. A pause and an abandonment need only `move`.

    Attributes:
        move: The record with which the run continues.
        previous: The record of the unfinished move before this run, if any.
        is_new: Whether the run takes a new copy of the source.
        dropped: The schemas of an earlier copy, which it drops first.
        later_cures: The cures for what would make the cut-over refuse.
    """

    move: Move
    source: SourceServer | None = None
    previous: Move | None = None
    is_new: bool = False
    dropped: Sequence[str] = ()
    later_cures: Sequence[Advice] = ()


class MoveChange(Change[MigrateInOptions, MigrateInOutputs, _Found]):
    """The parts that the modes of the step have in common."""

    declaration = RUNBOOK
    verdict = result = ""

    @cached_property
    def primary(self) -> Target:
        member = self.snapshot.topology.primary
        assert member is not None
        return Target(member.address, self.credentials)

    def plan(self) -> Plan[_Found]:
        if self.snapshot.topology.primary is None:
            return Plan(refusals=[f"the group needs one primary ({self.snapshot.topology.summary()})"])
        move = active_move(self.resource)
        if move and (move.phase == Phase.OPENING or (move.is_cutting_over and not self.options.abandon)):
            return Plan(refusals=["a cut-over is unfinished"], advice=[move.advice("Finish the cut-over.")])
        with self.primary.session() as target:
            plan = self.plan_move(target, move)
        if self.dry_run and plan.actions and not plan.refusals:
            risk = Risk.DATA_LOSS if plan.found and plan.found.dropped else Risk.NONE
            offer(shared.resubmit(RUNBOOK.name, self.options, "Carry out the plan of the dry run.", risk))
        return plan

    @abstractmethod
    def plan_move(self, target: Connection, move: Move | None) -> Plan[_Found]:
        """Make the plan, given a connection to the primary and the unfinished move, if any."""

    def verify(self, found: _Found) -> None:
        with self.primary.session() as target:
            gtids, status = executed(target), read_status(target)
            events = [f"{event.schema}.{event.name}" for event in read_events(target) if event.status != "ENABLED"]
        if bool(status.receiver) != (self.verdict == "following"):
            raise StepError(f"{self.cluster} {status}, which was not planned.")
        topology = read_topology(self.handle)
        wait_until_applied(topology, self.credentials, str(gtids))
        if events:
            self.result += f"\nDisabled events: {join_names(events)}."

    def describe_refusal(self, plan: Plan[_Found]) -> str:
        self.verdict = "refused"
        warnings = [line for each in plan.warnings for line in wrapped(f"warning: {each}")]
        return "\n".join([super().describe_refusal(plan), *warnings])

    def outputs(self, summary: str, found: _Found | None) -> MigrateInOutputs:
        result = "\n".join(line for text in self.result.splitlines() for line in wrapped(text))
        verdict = self.verdict
        if summary and not verdict:
            verdict = "copied" if found and found.move.phase == Phase.DONE else "planned"
        return MigrateInOutputs(verdict, summary or result)

    def store(self, move: Move | None) -> None:
        retry_on_conflict(lambda: store(self.kube, self.handle.read(), move), "The move was not recorded")


class Follow(MoveChange):
    """Starts or continues a move."""

    def plan_move(self, target: Connection, move: Move | None) -> Plan[_Found]:
        ended = None if move else last_move(self.resource)
        if ended and ended.run == self.workflow:  # This is a retry of a run with follow=false.
            return Plan(found=_Found(move=ended), nothing_to_do="The copy is complete.")
        require_unmasked(self.kube, self.resource)
        shared.accepted_findings(self.options.accept, _ACCEPTABLE)
        server = self._source(move)
        if not self.options.dry_run:
            server.end_dead_sessions(self.kube)
        try:
            with server.session() as source:
                check = Preflight(server, source, target, self._schemas(move))
                return self._plan_checked(check, target, move) if check.is_supported else Plan(refusals=[UNSUPPORTED])
        except StepError as error:
            if cause_number(error) in _FOREIGN_SERVER:
                return Plan(refusals=[UNSUPPORTED])
            raise

    def _source(self, move: Move | None) -> SourceServer:
        """Return the source that the options name, or else that of the unfinished move."""
        if self.options.from_cluster:
            return administrator_of(self.kube, self.options.from_cluster, self.resource)
        secret = self.options.source or (move.secret if move else "")
        if move and move.source_cluster and secret == move.secret:
            return administrator_of(self.kube, move.source_cluster, self.resource)
        if not secret:
            raise BadParameters("Set source to a Secret with host, port, user and password, or set from-cluster.")
        return SourceServer.read(self.kube, secret)

    def _login(self, check: Preflight) -> str:
        return login_of(self.resource.uid) if check.server.cluster else check.login

    def _schemas(self, move: Move | None) -> Schemas:
        """Return the schemas that the options select, or else those of the unfinished move."""
        include = tuple(name.strip("`") for name in split_patterns(self.options.include))
        exclude = tuple(name.strip("`") for name in split_patterns(self.options.exclude))
        return Schemas.of(move) if move and not (include or exclude) else Schemas(include, exclude)

    def _needs_copy(self, move: Move) -> bool:
        has_snapshot = bool(move.file)
        is_retry = move.run == self.workflow  # A retry must not start over a second time.
        return not has_snapshot or (self.options.start_over and not is_retry)

    def _plan_checked(self, check: Preflight, target: Connection, previous: Move | None) -> Plan[_Found]:
        if self.options.follow and not check.server.cluster:
            check.server.channel_trust()
        if previous is None or self._needs_copy(previous):
            plan = self._plan_copy(check, target, previous)
        else:
            plan = self._plan_rest(check, previous)
        found = plan.found
        assert found is not None
        plan = replace(plan, refusals=[*check.account(), *plan.refusals], warnings=list(check.warnings()))
        ending = f"follow {check.server} with the accounts locked" if self.options.follow else "end the move"
        scope = [f"move in from {check.server}", *(f"drop {name}" for name in found.dropped)]
        account = f"keep the account {found.move.login} on {check.server.cluster} until the move ends"
        access = [account] if check.server.cluster else []
        plan = replace(plan, actions=[*access, *plan.actions, "copy the accounts", ending], scope=scope)
        if "SELECT" in check.privileges:
            plan = self._reviewed(plan, found, check, target)
        return plan

    def _reviewed(self, plan: Plan[_Found], found: _Found, check: Preflight, target: Connection) -> Plan[_Found]:
        accounts = choose_accounts(check.source, target, found.move)
        review = Review(
            source=check.source,
            target=target,
            cluster=self.snapshot,
            move=found.move,
            accounts=accounts,
            is_new=found.is_new,
            follows=self.options.follow,
        )
        review.check_accounts(parse_host_map(self.options.map_hosts or ""))
        if self.options.follow:
            review.check_other_writers()
        is_refused = bool(plan.refusals or review.refusals or self.lock_refusals())
        review.check_behavior(shared.accepted_findings(self.options.accept, _ACCEPTABLE))
        rehearsed = self._rehearse(check, accounts, is_refused=is_refused) if found.is_new else Rehearsed()
        renamed = [f"rename {'@'.join(old)} to {'@'.join(new)}" for new, old in accounts.origins.items()]
        return replace(
            plan,
            found=replace(found, later_cures=review.later_cures),
            refusals=[*plan.refusals, *review.refusals, *rehearsed.obstacles],
            warnings=[*plan.warnings, *review.warnings, *rehearsed.warnings],
            details=wrapped(rehearsed.summary),
            advice=[*plan.advice, *review.advice],
            scope=[*(plan.scope or ()), *renamed],
        )

    def _rehearse(self, check: Preflight, accounts: Accounts, *, is_refused: bool) -> Rehearsed:
        if not self.options.rehearse:
            return Rehearsed(warnings=[f"{NOT_REHEARSED}, because rehearse is false."])
        if is_refused:  # Do not keep the user waiting for a scratch server.
            return Rehearsed(warnings=[f"{NOT_REHEARSED}. The rehearsal starts when the other checks pass."])
        rehearsal = Rehearsal(self.handle, self.workflow, self._group, check.server, check.schemas, accounts)
        with fail_on_sigterm():
            return rehearsal.run()

    def _host_map(self, previous: Move | None) -> Mapping[str, str]:
        if self.options.map_hosts:
            return parse_host_map(self.options.map_hosts)
        return previous.host_map if previous else {}

    @property
    def _group(self) -> Target:
        return replace(self.primary, others=tuple(member.address for member in self.snapshot.topology.secondaries))

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        return lock_refusals(self.resource, self.workflow)

    def _plan_copy(self, check: Preflight, target: Connection, old: Move | None) -> Plan[_Found]:
        pods = self.snapshot.servers
        servers = read_servers(server_addresses(pods), self.credentials, 5)
        move = Move(
            cluster=self.cluster,
            uid=self.resource.uid,
            id=str(uuid4()),
            secret=check.server.secret,
            login=self._login(check),
            source_cluster=check.server.cluster,
            run=self.workflow,
            server=check.theirs["server_uuid"],
            has_gtids=check.theirs["gtid_mode"] == "ON",
            include=check.schemas.include,
            exclude=check.schemas.exclude,
            skips_start=old.skips_start if old else any("skip_replica_start" in each.persisted for each in servers),
            accounts=old.accounts if old else (),
            unlock=old.unlock if old else (),
            host_map=self._host_map(old),
        )
        refusals = [*check.settings(), *check.objects()]
        advice = []
        refusals += self.snapshot.cluster_set.replica_refusals(self.cluster, "move into that one")
        if self.options.follow:
            refusals += check.replication(self.cluster, [each.settings.get("server_id", "") for each in servers])
        dropped = Schemas.of(old).on(target) if old and self.options.start_over else []
        if others := [name for name in Schemas().on(target) if name not in dropped]:
            refusals.append(f"{self.cluster} already has data in {join_names(others)}: use an empty cluster")
        with dump_of(self.kube, move) as dump:
            dump.is_complete()  # A bucket that cannot be read must also fail a dry run.
        for reason, way in check.space(self.cluster, read_volumes(self.kube, pods, servers)):
            refusals.append(reason)
            advice.append(way)
        if obstacle := self._strict_mode_obstacle(check):
            refusals.append(obstacle)
            advice += strict_mode_advice(self.cluster)
        names = join_names(check.schemas.on(check.source))
        actions = [f"drop the cluster's copy of {name}" for name in dropped]
        if "SELECT" in check.privileges and (zones := missing_time_zones(check.source, target)):
            actions.append(f"copy {counted(len(zones), 'named time zone')} that the cluster lacks")
        actions += [f"copy {names} from MySQL {check.version} at {check.server} (about {format_bytes(check.size)})"]
        found = _Found(move=move, source=check.server, previous=old, is_new=True, dropped=dropped)
        return Plan(found=found, actions=actions, refusals=refusals, advice=advice)

    def _strict_mode_obstacle(self, check: Preflight) -> str:
        if check.theirs["innodb_strict_mode"] == "OFF" and has_strict_secondary(self._group):
            seen = "the source has innodb_strict_mode=OFF, so it can create tables that the secondaries would reject"
            return f"{seen}. {STRICT_MODE_FIX}"
        return strict_mode_obstacle(self._group, check.definitions())

    def _plan_rest(self, check: Preflight, previous: Move) -> Plan[_Found]:
        move = replace(
            previous,
            secret=check.server.secret,
            login=self._login(check),
            source_cluster=check.server.cluster,
            host_map=self._host_map(previous),
        )
        found = _Found(move=move, source=check.server, previous=previous)
        if check.theirs["server_uuid"] != move.server or check.schemas != Schemas.of(move):
            why = move.start_over().reason
            again = shared.resubmit(RUNBOOK.name, self.options, why, Risk.DATA_LOSS, start_over=True)
            reason = "the move was started with another server or other schemas"
            return Plan(found=found, refusals=[reason], advice=[again])
        if move.phase == Phase.COPYING:
            return Plan(found=found, actions=["finish the interrupted copy"])
        if not self.options.follow:
            reason = "the cluster follows already: end that with cut-over, or with abandon=true"
            return Plan(found=found, refusals=[reason])
        with open_channel(self.primary, move) as channel:
            has_privileges = not any(check.account())
            if has_privileges and not read_status(channel.connection).is_running:
                found = replace(found, move=channel.prove_position(check.server))
        return Plan(found=found)

    def apply(self, found: _Found) -> None:
        assert found.source is not None
        kube, move = self.kube, found.move
        source = replace(found.source, server=move.server)
        if found.is_new and found.previous:
            end_attempt(self.primary, update(kube, found.previous, phase=Phase.COPYING, file=""))
        if found.dropped:
            drop_copy(self.primary, found.dropped, start_over=self.options.start_over)
        if found.previous and found.previous.source_cluster != move.source_cluster:
            drop_account(kube, found.previous)
        self.store(move)
        if source.cluster:
            source = create_account(kube, move, source)
        if move.phase == Phase.COPYING:
            move = copy_schemas(kube, move, source, self.options.parallel)
        self.primary = find_primary(self.handle)
        with source.session() as connection, self.primary.session() as target:
            accounts = choose_accounts(connection, target, move)
        move = copy_accounts(kube, move, self.primary, accounts)
        offer(*found.later_cures)
        if self.options.follow:
            self._follow(update(kube, move, phase=Phase.FOLLOWING), source)
        else:
            open_cluster(kube, update(kube, move, run=self.workflow), self.primary)
            self.verdict = "copied"
            self.result = f"{self.cluster} has the data of {source} at {move.file}:{move.offset}."
            offer(*move.remove_access(kube.namespace))
        self.result = "\n".join([self.result, *accounts.describe()])

    def _follow(self, move: Move, source: SourceServer) -> None:
        clear_members(self.kube, move, read_topology(self.handle))
        with open_channel(self.primary, move) as channel:
            while True:
                if not channel.status().is_running:
                    trust = source.channel_trust()
                    ca_file = self._write_authority(trust.certificates, channel.connection)
                    channel.create(source, ca_file, checks_name=trust.checks_name)
                try:
                    channel.catch_up(source)
                    break
                except StepError:
                    if not channel.skip_missing_program():
                        raise
            move = channel.record(self.kube, checkpoint=True)
        self.verdict, self.result = "following", f"{self.cluster} {move.status}. The copied accounts are locked."
        offer(submit("cut-over", "Compare the copy with the source.", cluster=self.cluster, dry_run=True))

    def _write_authority(self, certificates: str, target: Connection) -> str:
        """Store the source's CA in the primary's temporary directory, because a channel accepts only a file."""
        path = f"{query(target, 'SELECT @@tmpdir')[0][0].partition(':')[0]}/tiphys-move-{self.resource.uid}.pem"
        pods = {address: pod for pod, address in server_addresses(self.handle.servers()).items()}
        command = ["sh", "-c", 'head -c "$1" >"$2"', "sh", str(len(certificates)), path]
        if (result := self.kube.execute(pods[self.primary.host], "mysql", command, stdin=certificates)).exit_code:
            raise StepError(f"The source's CA could not be written to {path} on the primary: {result.stderr}")
        return path


class Pause(MoveChange):
    """Removes the channel, so that the servers can be restarted or the primary can change."""

    def plan_move(self, target: Connection, move: Move | None) -> Plan[_Found]:
        if not move or move.phase == Phase.COPYING:
            return Plan(refusals=[f"{self.cluster} does not follow a server, so there is nothing to pause"])
        return Plan(found=_Found(move=move), actions=["record the position, and remove the channel"])

    def apply(self, found: _Found) -> None:
        with open_channel(self.primary, found.move) as channel, exclusive(channel.connection):
            move = channel.record(self.kube, checkpoint=True)
            remove_channel(channel.connection, CHANNEL)
        clear_members(self.kube, move, self.snapshot.topology)
        offer(update(self.kube, move, phase=Phase.PAUSED).advice("Continue before the source's binlogs expire."))
        self.verdict, self.result = "paused", f"The move is paused. The source must keep {move.file} and later binlogs."


class Abandon(MoveChange):
    """Ends a move without contacting the source."""

    def plan_move(self, target: Connection, move: Move | None) -> Plan[_Found]:
        if not move:
            return Plan(nothing_to_do=f"{self.cluster} is not moving in, so nothing was changed.")
        actions = ["remove the channel and the temporary settings", "unlock the accounts, but not enable the events"]
        warnings = []
        if move.is_cutting_over:
            warnings.append("A cut-over may have left the source or its moved schemas read-only.")
        return Plan(found=_Found(move=move), actions=actions, warnings=warnings)

    def apply(self, found: _Found) -> None:
        move = found.move
        if move.phase == Phase.COPYING:
            end_attempt(self.primary, move)
            with dump_of(self.kube, move) as dump:
                dump.delete()
        open_cluster(self.kube, move, self.primary)
        self.store(None)
        kept = "may be incomplete" if move.phase == Phase.COPYING else "gets no further changes"
        self.verdict, self.result = "abandoned", f"The move has ended. {self.cluster} keeps its copy, which {kept}."
        offer(*replace(move, read_only=()).remove_access(self.kube.namespace))


@step(RUNBOOK.name, "change")
def migrate_in(options: MigrateInOptions) -> MigrateInOutputs:
    """Copy a running MySQL server into an empty cluster, and replicate its changes until the cut-over."""
    if options.pause + options.start_over + options.abandon > 1:
        raise BadParameters("Set only one of pause, start-over and abandon.")
    if options.source and options.from_cluster:
        raise BadParameters("Set only one of source and from-cluster.")
    if options.abandon:
        return Abandon(options).run()
    if options.pause:
        return Pause(options).run()
    return Follow(options).run()
