"""The set-config step, which changes settings on all members and in the stored configuration, or rolls them back."""

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import cached_property

from steps.backups.dump_format.source_settings import TRANSACTION_LIMIT
from steps.clients.kube.api import Object
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks.hold import lock_refusals
from steps.cluster.model import options as shared
from steps.cluster.model.config import stored as cluster_config
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.options import resubmit
from steps.cluster.model.spec import gitops
from steps.cluster.operations.restarts.refusals import restart_refusals
from steps.cluster.operations.restarts.restart import reasons_not_to_restart
from steps.cluster.operations.restarts.restart_plan import START_SECONDS, Method, server_instance
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.facts.read_servers import read_server
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.advice import Risk, check_cluster
from steps.core.declare import option_field, parameter, step
from steps.core.errors import BadParameters, Incomplete, StepError, Temporary
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.termination import abort_if_stopped
from steps.core.text import DRY_RUN, counted, wrapped
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.set_config.apply import (
    SettingRejected,
    connection_refused,
    read_variables,
    restore_through_open_connections,
    set_everywhere,
)
from steps.runbooks.set_config.plan import ConfigPlan, MemberSettings, stored_changes
from steps.runbooks.set_config.restart import bring_back, lock_lifetime, roll
from steps.runbooks.set_config.rollback import SavedConfig, undo
from steps.runbooks.set_config.runbook import RUNBOOK
from steps.runbooks.set_config.settings import Setting, forbidden, parse
from steps.runbooks.set_config.survey import TIMEOUT, ConfigSurvey, inspect_config, read_stored
from steps.runbooks.set_config.validate import sources_of
from steps.runbooks.set_config.withdrawal import plan_withdrawal, restart_crashed

_ONLY_WITHDRAWN = "The settings are no longer stored, but members may still have them"


@dataclass(frozen=True, kw_only=True)
class SetConfigOptions(shared.RunOptions):
    settings: str | None = option_field(
        default=None,
        help="Variables to set, as name=value pairs on separate lines or separated by semicolons or commas, or "
        "as a my.cnf fragment. name=DEFAULT removes a setting. If empty, the run corrects any differences from "
        "spec.mycnf on the members and in the ConfigMap.",
    )
    member_timeout_seconds: int = option_field(shared.member_timeout_option("restart for a static setting"))
    allow_outage: bool = option_field(shared.allow_restart_outage)
    dry_run: bool = option_field(shared.dry_run)
    transaction_seconds: int = option_field(switching.transaction_seconds)
    accept: str | None = option_field(switching.accept)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True)
class SetConfigOutputs(OutputsWithRisk):
    changed: str = parameter("Names of the changed settings, separated by commas.", is_global=True)
    drift: int = parameter("Number of settings that differed from the target before the run.", is_global=True)
    restarted: str = parameter("Restarted pods in restart order, separated by commas.", is_global=True)
    summary: str = parameter("Summary of the changes or the dry run, with any notes.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read.

    Attributes:
        survey: The members' settings and the changes that they need. A resumed run reads them in `apply`.
        saved: The state that a rollback restores. A refused run has none.
    """

    survey: ConfigSurvey | None = None
    saved: SavedConfig | None = None
    is_refused: bool = False


class SetConfig(Change[SetConfigOptions, SetConfigOutputs, _Found]):
    """A change of settings. It has no test clients, so it is not a `MeasuredChange`."""

    declaration = RUNBOOK
    polls_stop_reason = True
    restarted: Sequence[str] = ()
    _resumed_survey: ConfigSurvey | None = None

    @cached_property
    def requested(self) -> list[Setting] | None:
        text = self.options.settings or ""
        return parse(text) if text.strip() else None

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options)

    def plan(self) -> Plan[_Found]:
        requested = self.requested
        if self.interrupted:
            return Plan(found=_Found(saved=SavedConfig.of(self.interrupted.previous_state)))
        reasons = reasons_not_to_restart(self.snapshot, allow_outage=True)
        if reasons and requested and (saved := plan_withdrawal(self.kube, self.snapshot, self.credentials, requested)):
            names = ", ".join(each.name for each in requested)
            actions = [
                f"remove {names} from spec.mycnf and the ConfigMap",
                "replace the pods whose servers crash",
                "reset the variables if all members are ONLINE then",
            ]
            return Plan(
                found=_Found(saved=saved), actions=actions, state=saved.values(), waits_for_move=False, risk=Risk.NONE
            )
        try:
            survey = self._inspect(read_stored(self.handle))
        except StepError:
            if not refusals(self.snapshot, self.workflow):
                raise
            # Report the state of the cluster instead of the planning error that it has caused.
            return Plan(refusals=reasons + forbidden(requested or []), waits_for_move=False)
        plan = survey.plan
        reasons += survey.refusals
        reasons = reasons or self._refusals_of(plan)
        if reasons or self.lock_refusals():
            found = _Found(survey=survey, is_refused=True)
            return Plan(found=found, refusals=reasons, waits_for_move=bool(plan.restarts))
        saved = _current_config(self.handle, plan)
        is_done = plan.is_done and not self.dry_run  # A dry run shows the current values in any case.
        return Plan(
            found=_Found(survey=survey, saved=saved),
            scope=plan.scope(),
            text=_describe(survey, [], self.cluster),
            nothing_to_do=_summary(self.cluster, survey, [], "already applied") if is_done else "",
            state=saved.values(),
            seconds=lock_lifetime(len(plan.restarts)),
            waits_for_move=bool(plan.restarts),
            switches=any(each.pod in plan.restarts for each in self.snapshot.topology.primaries),
            risk=Risk.DOWNTIME if plan.restarts else Risk.NONE,
        )

    def apply(self, found: _Found) -> None:
        """Store the settings, apply the dynamic variables, and restart servers for the static ones."""
        assert found.saved is not None
        if found.saved.is_withdrawal:
            cluster_config.write(self.handle, found.saved.wrote, [found.saved.files])
            return
        survey = found.survey
        if survey is None:  # The run is resumed, and a server may still be restarting.
            bring_back(self.handle, found.saved.servers, START_SECONDS, self.stop_reason)
            survey = self._resumed_survey = self._inspect(found.saved.files)
        if survey.refusals:
            raise BadParameters(f"The run cannot be resumed: {'; '.join(survey.refusals)}.")
        plan = survey.plan
        abort_if_stopped(self.stop_reason)
        cluster_config.write(self.handle, found.saved.wrote, [found.saved.files])
        if plan.restarts:
            # Apply dynamic settings first, so that a rejected value is detected before any restart. Persist them only
            # after the restarts, because a bad persisted value cannot be reset on a stopped server.
            _set_dynamic(self.handle, plan, found.saved, persist=False)
            static = replace(plan, requested=tuple(each for each in plan.requested if each.name in plan.static))
            self.restarted = roll(
                self.handle,
                plan.restarts,
                found.saved.servers,
                workflow=self.workflow,
                seconds=self.options.member_timeout_seconds,
                stop_reason=self.stop_reason,
                verify=lambda pod: _read_back(self.handle, static, pod),
            )
        _set_dynamic(self.handle, plan, found.saved, persist=True)

    def verify(self, found: _Found) -> None:
        assert found.saved is not None
        if found.saved.is_withdrawal:
            return  # The files were read back when they were written.
        survey = found.survey or self._resumed_survey
        assert survey is not None
        for member in survey.plan.states:
            _read_back(self.handle, survey.plan, member.pod)

    def conclude(self, found: _Found) -> None:
        """Complete a withdrawal on the members. The removed settings must not return if that fails."""
        assert found.saved is not None
        if not found.saved.is_withdrawal:
            return
        cluster = self.cluster
        self.restarted = restart_crashed(self.handle, self.stop_reason)
        self.snapshot = read_settled_cluster(self.handle)
        reasons = reasons_not_to_restart(self.snapshot, allow_outage=True)
        advice = [check_cluster(cluster, "The cluster is not healthy.")] if reasons else []
        if not reasons:
            survey = self._inspect(found.saved.files)
            reasons = survey.refusals or [f"{pod} needs a restart" for pod in survey.plan.restarts]
        if reasons:
            reason = "Once all members are ONLINE, this resets the variables on them."
            advice.append(resubmit(RUNBOOK.name, self.options, reason, Risk.DOWNTIME))
            raise Incomplete(f"{_ONLY_WITHDRAWN}: {'; '.join(reasons)}.", advice=advice)
        before = _current_config(self.handle, survey.plan)
        _set_dynamic(self.handle, survey.plan, before, persist=True)
        for member in survey.plan.states:
            _read_back(self.handle, survey.plan, member.pod)
        self._resumed_survey = survey

    def roll_back(self) -> str:
        saved = SavedConfig.of(self.held.lock.previous_state)
        done = undo(self.handle, self.workflow, saved)
        return f"The change was rolled back: {'; '.join(done)}."

    def outputs(self, summary: str, found: _Found | None) -> SetConfigOutputs:
        found = found or _Found()
        survey = found.survey or self._resumed_survey
        restarted = ",".join(dict.fromkeys([*self.earlier.history.restarted, *self.restarted]))
        names = survey.plan.changed_names if survey else []
        has_failed = not (summary or self.verified)
        if found.saved is None or has_failed:
            return SetConfigOutputs("", len(names), restarted, summary or f"{self.cluster}: the change failed")
        if found.saved.is_withdrawal:
            names = sorted(stored_changes(found.saved.files, found.saved.wrote))
        if survey:
            summary = summary or _summary(self.cluster, survey, self.restarted, "verified on every member")
        # Compare the saved files, because an interrupted attempt may already have changed spec.mycnf.
        old, new = found.saved.files.mycnf, found.saved.wrote.mycnf
        return SetConfigOutputs(
            changed=",".join(names),
            drift=len(names),
            restarted=restarted,
            summary=summary or "\n".join(wrapped(f"{self.cluster}: {_ONLY_WITHDRAWN}.")),
            git_change=gitops.announce(self.resource, {"mycnf": new} if new != old else {}),
        )

    def refusal(self, plan: Plan[_Found], outputs: object) -> StepError:
        if plan.found and plan.found.survey and plan.reasons == plan.found.survey.refusals:
            return BadParameters(f"Nothing was changed: {'; '.join(plan.reasons)}.", outputs)
        return super().refusal(plan, outputs)

    def describe_refusal(self, plan: Plan[_Found]) -> str:
        if plan.found and plan.found.survey:
            return describe_dry_run(plan.found.survey, plan.reasons, self.cluster)
        return super().describe_refusal(plan)

    def _inspect(self, files: cluster_config.StoredConfig) -> ConfigSurvey:
        survey = inspect_config(self.kube, self.snapshot, self.credentials, self.requested, files)
        log("plan-made", cluster=self.cluster, changes=survey.plan.changed_names, restarts=survey.plan.restarts)
        return survey

    def _refusals_of(self, plan: ConfigPlan) -> list[str]:
        """Return the reasons why a healthy cluster cannot get these valid settings."""
        reasons = []
        if plan.restarts:
            options, static = self.options, ", ".join(sorted(plan.static))
            reasons = restart_refusals(
                self.snapshot,
                self.credentials,
                plan.restarts,
                allow_outage=options.allow_outage,
                accepted=self.switch_rules().accepted,
            )
            reasons = [f"a restart is needed for {static}, and {reason}" for reason in reasons]
        if any(setting.name == TRANSACTION_LIMIT for setting in self.requested or ()):
            consequence = f"MySQL Shell keeps {TRANSACTION_LIMIT} at 0: omit it"
            reasons += self.snapshot.cluster_set.replica_refusals(self.cluster, consequence)
        return reasons


@step(RUNBOOK.name, "change")
def set_config(options: SetConfigOptions) -> SetConfigOutputs:
    """Set server variables on every member and in the stored configuration.

    Static variables are applied by a rolling restart. The settings are first validated on each member. If a member
    still rejects one, all changes are rolled back.
    """
    return SetConfig(options).run()


def refusals(snapshot: ClusterSnapshot, workflow: str) -> list[str]:
    """Return the reasons not to start now. Settings apply to all members, so all must be ONLINE."""
    # Skip the cluster size check, because the caller runs it only if the change requires a restart.
    return reasons_not_to_restart(snapshot, allow_outage=True) + lock_refusals(snapshot.cluster, workflow)


def _current_config(cluster: ClusterHandle, plan: ConfigPlan) -> SavedConfig:
    """Read the state that a rollback needs, before anything is changed."""
    pods = cluster.servers()
    members = {}
    for pod, address in _addresses(pods, plan).items():
        with session(address, SERVER_PORT, cluster.credentials, what=pod) as connection:
            members[pod] = tuple(read_variables(connection, plan.dynamic))
    servers = {instance.pod: instance.identity(Method.POD) for instance in map(server_instance, pods)}
    return SavedConfig(files=plan.before, wrote=plan.after, members=members, servers=servers)


def _set_dynamic(cluster: ClusterHandle, plan: ConfigPlan, before: SavedConfig, *, persist: bool) -> None:
    """Set the dynamic variables on all members, and restore the old values on failure.

    If `persist` is true, the values are also persisted. All connections are opened before the first change, because a
    new setting may make the server reject new connections.
    """
    addresses = _addresses(cluster.servers(), plan)

    def verify_connection(pod: str) -> None:
        try:
            with session(addresses[pod], SERVER_PORT, cluster.credentials, what=pod, timeout=TIMEOUT) as connection:
                query(connection, "SELECT @@server_uuid")
        except StepError as error:
            raise connection_refused(pod, error) from error

    with ExitStack() as stack:
        members = {
            pod: stack.enter_context(session(address, SERVER_PORT, cluster.credentials, what=pod))
            for pod, address in addresses.items()
        }
        try:
            set_everywhere(members, plan.missing, plan.static, persist=persist, verify_connection=verify_connection)
        except StepError as error:
            if not isinstance(error, Temporary):
                restore_through_open_connections(members, before.members)
            raise


def _addresses(pods: Sequence[Object], plan: ConfigPlan) -> dict[str, str]:
    """Return the address of every member by pod name. Raise Temporary if a member has none."""
    addresses = server_addresses(list(pods))
    if absent := [state.pod for state in plan.states if not addresses.get(state.pod)]:
        raise Temporary(
            f"{', '.join(absent)} cannot be reached, but settings must be applied to every member. The step will be "
            "retried."
        )
    return addresses


def _read_back(cluster: ClusterHandle, plan: ConfigPlan, pod: str) -> None:
    """Raise SettingRejected if a pod's server does not have the requested values."""
    address = _addresses(cluster.servers(), plan)[pod]
    with session(address, SERVER_PORT, cluster.credentials, what=pod, timeout=TIMEOUT) as connection:
        server = read_server(connection, pod)
        state = MemberSettings(pod, server.settings, server.persisted, sources_of(connection, plan.requested))
    if differing := [setting for setting in plan.requested if not state.accepted(setting)]:
        values = ", ".join(
            (f"{setting.name}={state.settings.get(setting.name)!r} instead of {setting.written!r}")
            for setting in differing
        )
        raise SettingRejected(pod, f"it reports {values}")


def _summary(cluster: str, config_survey: ConfigSurvey, restarted: Sequence[str], outcome: str) -> str:
    plan = config_survey.plan
    values = {each.name: each.written for each in plan.requested} or stored_changes(plan.before, plan.after)
    requested = ", ".join(f"{name}={value}" for name, value in values.items()) or "nothing"
    lines = wrapped(f"{cluster}: {requested}; {outcome}")
    if config_survey.plan.changed_names:
        lines += ["Before the change:", *config_survey.plan.table().splitlines()]
    if restarted:
        lines += wrapped(f"restarted: {', '.join(restarted)}")
    return "\n".join(lines + [line for note in config_survey.notes for line in wrapped(f"note: {note}")])


def describe_dry_run(config_survey: ConfigSurvey, refusals: Sequence[str], cluster: str) -> str:
    """Format the result of a dry run for a terminal."""
    return f"{DRY_RUN} {_describe(config_survey, refusals, cluster)}"


def _describe(config_survey: ConfigSurvey, refusals: Sequence[str], cluster: str) -> str:
    names, restarts = config_survey.plan.changed_names, config_survey.plan.restarts
    lines = [f"On cluster {cluster}:"]
    if config_survey.plan.requested or config_survey.plan.dropped:
        lines += config_survey.plan.table().splitlines()
    if refusals:
        lines += ["It would be refused:", *(line for refusal in refusals for line in wrapped(f"- {refusal}"))]
    else:
        action = f"It would change {counted(len(names), 'setting')}" if names else "All settings are already applied"
        restart = f", and restart {', '.join(restarts)} one at a time, with the primary last" if restarts else ""
        if restarts and len(config_survey.plan.states) == 1:
            restart = f", and restart {restarts[0]}, the only server, so the database would be down meanwhile"
        lines += wrapped(f"{action}{restart}.")
    return "\n".join(lines + [line for note in config_survey.notes for line in wrapped(f"note: {note}")])
