"""The set-topology step, which switches a group between single-primary and multi-primary mode.

It does not take the cluster lock. The multi-primary annotation is a lock of its own, which may outlive the run, and it
stores what the rollback needs.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import click

from steps.clients.kube.pods import name_of, why_not_ready
from steps.cluster.locks import cluster_lock, multi_primary
from steps.cluster.locks.hold import expiry_time
from steps.cluster.model import options as shared
from steps.cluster.operations.group_mode.plan import ACCEPTABLE, GroupInventory, Mode, findings, numbering
from steps.cluster.operations.group_mode.survey import inspect_group
from steps.cluster.operations.group_mode.switch import divergence_refusals, roles, to_multi, to_single
from steps.cluster.operations.restarts.soundness import DIVERGENCE
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.candidates import unready_members, unready_refusals
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.topology import Topology, read_topology
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster, read_settled_cluster
from steps.core.blocker import Blocker
from steps.core.declare import option_field, parameter, step
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME, Text
from steps.core.parameters.spelling import duration_seconds
from steps.core.text import numbered, wrapped
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.set_topology.router_check import write_through
from steps.runbooks.set_topology.runbook import RUNBOOK

LIFETIME = Text("a duration such as 30m", "0-9smhd", 12, first="1-9", last="smhd", form="duration")
ACCEPT = shared.finding_names(example=",".join(list(ACCEPTABLE)[:2]))
TRANSIENT_FINDINGS = ("serializable-sessions", "open-transactions")
"""Findings that come and go on a busy cluster, so that an approval does not fix them."""


@dataclass(frozen=True, kw_only=True)
class SetTopologyOptions(shared.RunOptions):
    mode: str = option_field(
        required=True,
        type=click.Choice([mode.value for mode in Mode]),
        help="New mode of the group. With multi-primary, every member accepts writes. With single-primary, only one "
        "does.",
    )
    primary: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Pod of the new primary, for mode=single-primary. If empty, the previous primary is chosen, or else the "
        "best candidate.",
    )
    lifetime: str | None = option_field(
        type=LIFETIME,
        default=None,
        help="Duration of multi-primary mode, such as 30m or 1h30m. The cluster then switches back, even if the run "
        "was stopped. If empty, the mode lasts until you run set-topology with mode=single-primary. In multi-primary "
        "mode, Oracle's operator cannot rejoin failed members.",
    )
    accept: str | None = option_field(
        shared.findings_option(ACCEPT, [*ACCEPTABLE, DIVERGENCE, *switching.SWITCH_LOSSES])
    )
    timeout_seconds: int = option_field(
        type=click.IntRange(5, 3600),
        default=120,
        help="Timeout for the switch in seconds. The Routers then get the same time to accept writes in the new mode.",
    )
    dry_run: bool = option_field(shared.dry_run)
    transaction_seconds: int | None = option_field(switching.optional_transaction_seconds)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True)
class SetTopologyOutputs:
    mode: str = parameter("New mode of the group: multi-primary or single-primary.", is_global=True)
    primaries: str = parameter("Pods that accept writes afterwards, separated by commas.", is_global=True)
    goes_back: bool = parameter("Whether the run waits for the lifetime to end and then switches back.")
    wait: str = parameter("The lifetime in Argo's duration format, such as 1800s.")
    expires: str = parameter(
        "Time at which the cluster switches back. Empty if it does not switch back.", is_global=True
    )
    summary: str = parameter("Summary of the switch or the dry run, with any findings.", is_global=True)


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    target: Mode
    lifetime_seconds: int
    topology: Topology
    group: GroupInventory
    obstacles: Sequence[Blocker]


class SetTopology(Change[SetTopologyOptions, SetTopologyOutputs, _Found]):
    """One attempt to switch the mode.

    Attributes:
        mode: The mode to which this attempt has switched, or None if it has not finished a switch.
        record: The multi-primary annotation that this attempt has written.
    """

    declaration = RUNBOOK
    has_own_lock = True
    record: multi_primary.MultiPrimaryMode | None = None
    mode: Mode | None = None
    result = ""

    @cached_property
    def snapshot(self) -> ClusterSnapshot:
        # The operator cannot finish its pending work in multi-primary mode, so do not wait for it when leaving that.
        read = read_settled_cluster if Mode(self.options.mode) is Mode.MULTI else read_cluster
        return read(self.handle)

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        lock = cluster_lock.read_annotation(self.resource)
        return [cluster_lock.locked_message(self.cluster, lock, self.kube.namespace)] if lock else []

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options, [*ACCEPTABLE, DIVERGENCE])

    def plan(self) -> Plan[_Found]:
        options, primary = self.options, self.options.primary
        target = Mode(options.mode)
        accepted = parse_accepted(options.accept)
        if options.lifetime and target is Mode.SINGLE:
            raise BadParameters("lifetime applies only to mode=multi-primary. Omit it for single-primary mode.")
        if primary and target is Mode.MULTI:
            raise BadParameters("primary applies only to mode=single-primary. Omit it for multi-primary mode.")
        lifetime_seconds = parse_lifetime(options.lifetime) if options.lifetime else 0
        topology = self.snapshot.topology
        chosen = topology.member_in_pod(primary) if primary else None
        if primary and (chosen is None or not chosen.is_online):
            raise BadParameters(
                f"No ONLINE member of {self.cluster} runs in pod {primary!r}. The members are: {roles(topology)}."
            )
        waiting = [f"{name_of(pod)} {problem}" for pod in self.snapshot.servers if (problem := why_not_ready(pod))]
        group = replace(inspect_group(topology, self.credentials), waiting=waiting)
        obstacles = [] if group.mode is target else findings(group, target)
        if options.transaction_seconds:
            obstacles = [each for each in obstacles if each.name != switching.OPEN_TRANSACTIONS]
        found = _Found(
            target=target, lifetime_seconds=lifetime_seconds, topology=topology, group=group, obstacles=obstacles
        )
        for each in obstacles:
            log("obstacle-found", **each.details, accepted=each.name in accepted)
        refusals = []
        if target is Mode.MULTI:
            refusals += self.snapshot.cluster_set.multi_primary_refusals(self.cluster)
            refusals += self.snapshot.pending.reasons()
        if group.mode is target:
            text = f"{self.cluster} is already in {target.value} mode: {roles(topology)}"
            return Plan(found=found, refusals=refusals, text=text)

        needed = [each.name for each in obstacles if each.name]
        if not (primary and DIVERGENCE in accepted):
            refusals += divergence_refusals(
                topology, self.credentials, target, primary or "", needed, accepted=accepted
            )
        if topology.primary and not refusals and not self.is_blocked(obstacles):
            refusals += unready_refusals(unready_members(topology.secondaries, topology.primary, self.credentials))
        losses = [f"accept {name}" for name in needed if name not in TRANSIENT_FINDINGS]
        scope = [f"switch to {target.value} mode", *losses]
        text = self._describe_switch(found)
        return Plan(found=found, refusals=[*refusals, *obstacles], scope=scope, text=text, switches=True)

    def apply(self, found: _Found) -> None:
        options, seconds = self.options, self.options.timeout_seconds
        rules = replace(self.switch_rules(), wait_seconds=seconds, workflow=self.workflow)
        earlier = multi_primary.read(self.resource) or multi_primary.MultiPrimaryMode("", "", "")
        with self.history_store.updating() as history:
            history.actions = [f"started the switch to {found.target.value} mode"]
        if found.target is Mode.SINGLE:
            to_single(self.handle, earlier, options.primary or "", seconds, rules)
        else:
            record = multi_primary.MultiPrimaryMode(
                workflow=self.workflow,
                since=cluster_lock.now(),
                primary=found.topology.primary.pod if found.topology.primary else earlier.primary,
                lifetime=options.lifetime or "",
                expires=expiry_time(found.lifetime_seconds) if options.lifetime else "",
                numbers=earlier.numbers,
            )
            multi_primary.write(self.handle, record)
            self.record = record
            record = to_multi(self.handle, record, seconds, rules)
            if options.lifetime:  # It counts from the switch, which may have waited for sessions.
                self.record = replace(record, expires=expiry_time(found.lifetime_seconds))
                multi_primary.write(self.handle, self.record)
        self.mode = found.target

    def verify(self, found: _Found) -> None:
        topology = read_topology(self.handle)
        seconds = self.options.timeout_seconds
        writers = write_through(self.handle, topology, self.workflow, seconds)
        lines = [f"a write through {router} was accepted by {pod}" for router, pod in sorted(writers.items())]
        if not writers:
            lines.append("no Router is ready, so writes through a Router were not tested")
        if self.record:
            expires = self.record.expires
            ending = f"automatically at {expires}" if expires else "only with mode=single-primary"
            for note in [f"the cluster switches back {ending}", *_warnings(self.options.lifetime)]:
                lines += wrapped(note)
        lines += [f"accepted: {each}" for each in found.obstacles]
        before = found.group.mode.value if found.group.mode else "mixed"
        change = "unchanged" if found.group.mode is found.target else f"was {before}"
        heading = f"{self.cluster}: {found.target.value} ({change})"
        self.result = "\n  ".join([heading, f"majority view: {roles(topology)}", *lines])

    def outputs(self, summary: str, found: _Found | None) -> SetTopologyOutputs:
        assert found is not None
        if summary:
            topology, mode = found.topology, found.group.mode
        else:
            topology, mode = read_topology(self.handle), self.mode
        online = topology.online_members
        expires = self.record.expires if self.record and self.mode else ""
        return SetTopologyOutputs(
            mode=mode.value if mode else "",
            primaries=",".join(member.name for member in online if member.is_primary),
            goes_back=bool(expires),
            wait=f"{found.lifetime_seconds if expires else 0}s",
            expires=expires,
            summary=summary or self.result,
        )

    def _describe_switch(self, found: _Found) -> str:
        items, lifetime = [f"now: {roles(found.topology)}"], self.options.lifetime
        if found.target is Mode.MULTI:
            numbers = numbering(found.group.servers)
            items += [f"{pod}: auto_increment_increment={n}, offset={k}" for pod, (n, k) in numbers.items()]
            items.append(f"it would switch back after {lifetime}" if lifetime else "it would stay in this mode")
            items += _warnings(lifetime)
        return "\n".join([f"This would switch {self.cluster} to {found.target.value} mode:", *numbered(items)])

    def may_have_changed(self) -> bool:
        """Return whether an earlier attempt may have written the multi-primary annotation or started a switch."""
        try:
            resource = self.handle.find()
        except StepError:
            return True
        record = multi_primary.read(resource) if resource else None
        is_own_record = record is not None and record.workflow == self.workflow
        return is_own_record or bool(self.earlier.history.actions)

    def after_failure(self, failure: str) -> str:
        """Roll back an incomplete switch to multi-primary mode, and return the result."""
        if self.record is None or self.mode is Mode.MULTI:
            return ""
        try:
            # Read the annotation again, because `to_multi` has added the previous auto-increment settings.
            stored = multi_primary.read(self.handle.read())
            to_single(self.handle, stored, "", self.options.timeout_seconds)
        except StepError as error:
            return f"The rollback also failed ({error}). The exit handler or reap will retry it."
        return f"The switch was rolled back, and {self.record.primary or 'one member'} is the only primary."


@step(RUNBOOK.name, "change")
def set_topology(options: SetTopologyOptions) -> SetTopologyOutputs:
    """Switch a group to multi-primary mode or back, and verify it with the majority view and with test writes."""
    return SetTopology(options).run()


def _warnings(lifetime: str | None) -> list[str]:
    """Return the warnings about the limitations of multi-primary mode."""
    no_lifetime = (
        "no lifetime was given, so members may drop out one by one until the mode is ended manually; check-cluster "
        "warns about the mode, and lifetime=30m would end it automatically"
    )
    return [multi_primary.OPERATOR_LIMITATIONS, *([] if lifetime else [no_lifetime])]


def parse_accepted(accept: str | None) -> list[str]:
    """Parse the `accept` parameter into finding names. Raise BadParameters if one cannot be accepted."""
    return shared.accepted_findings(accept, [*ACCEPTABLE, DIVERGENCE, *switching.SWITCH_LOSSES])


def parse_lifetime(lifetime: str) -> int:
    """Convert a lifetime such as 1h30m to seconds. Raise BadParameters if it is invalid, zero or over a week."""
    seconds = duration_seconds(lifetime)
    if seconds is None:
        raise BadParameters(f"lifetime: {lifetime!r} is not a duration. Use a value such as 30m or 1h30m, up to 168h.")
    if not 0 < seconds <= 7 * 86400:
        raise BadParameters(
            f"lifetime: {lifetime} is out of range. It must be more than 0s and at most 168h (one week)."
        )
    return seconds
