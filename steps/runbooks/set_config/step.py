"""The set-config step, which changes settings on all members and in the stored configuration, or rolls them back."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace

from steps.backups.dump_format.source_settings import TRANSACTION_LIMIT
from steps.clients.kube.api import Object
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.option_file import settings_of
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.config import stored as cluster_config
from steps.cluster.credentials import root_credentials
from steps.cluster.health.read_servers import read_server
from steps.cluster.locks.hold import HeldLock, hold_lock, interrupted_run, lock_refusals
from steps.cluster.options import allow_restart_outage, member_timeout_option
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.restarts.restart import reasons_not_to_restart
from steps.cluster.restarts.restart_plan import Method, server_instance, too_few_servers
from steps.cluster.restarts.soundness import handover_refusals
from steps.cluster.spec import gitops
from steps.cluster.topology import server_addresses
from steps.cluster.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.core.log import log
from steps.core.report.text import DRY_RUN, counted, wrapped
from steps.core.termination import refuse_if_stopped, stop_on_sigterm
from steps.runbooks.set_config.apply import (
    SettingRejected,
    connection_refused,
    read_variables,
    restore_through_open_connections,
    set_everywhere,
)
from steps.runbooks.set_config.plan import MemberSettings, Plan
from steps.runbooks.set_config.restart import bring_back, lock_lifetime, roll
from steps.runbooks.set_config.rollback import NAME, SavedConfig, undo
from steps.runbooks.set_config.settings import forbidden, parse
from steps.runbooks.set_config.survey import TIMEOUT, ConfigSurvey, inspect_config
from steps.runbooks.set_config.validate import sources_of


@dataclass(frozen=True)
class SetConfigOutputs:
    changed: str = parameter("Names of the changed settings, separated by commas.", is_global=True)
    drift: int = parameter("Number of settings that differed from the target before the run.", is_global=True)
    restarted: str = parameter("Restarted pods in restart order, separated by commas.", is_global=True)
    summary: str = parameter("Summary of the changes or the dry run, with any notes.", is_global=True)
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@step(NAME)
@target_options
@workflow_option
@option(
    "--settings",
    default=None,
    help="Variables to set, as name=value pairs on separate lines or separated by semicolons or commas, or "
    "as a my.cnf fragment. name=DEFAULT removes a setting. If empty, the run corrects any differences from "
    "spec.mycnf on the members and in the ConfigMap.",
)
@member_timeout_option("restart for a static setting")
@allow_restart_outage
@dry_run_option
def set_config(
    namespace: str,
    cluster: str,
    workflow: str,
    settings: str | None,
    member_timeout_seconds: int,
    dry_run: bool,
    allow_outage: bool = False,
) -> SetConfigOutputs:
    """Set server variables on every member and in the stored configuration.

    Static variables are applied by a rolling restart. The settings are first validated on each member. If a member
    still rejects one, all changes are rolled back.
    """
    stop_reason = stop_on_sigterm()
    requested = parse(settings) if settings and settings.strip() else None
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    lock = interrupted_run(resource, workflow, NAME)
    resumed = lock is not None
    before = SavedConfig.of(lock.previous_state) if lock is not None else None
    snapshot = read_settled_cluster(kube, cluster, credentials)
    guards = [] if resumed else refusals(snapshot, workflow)
    if before is not None:
        log("run-resumed", cluster=cluster, since=lock.since if lock else "")
        bring_back(kube, cluster, credentials, before.servers, 600)
    elif guards and not dry_run:
        raise Refused.because([*guards, *forbidden(requested or [])])
    try:
        config_survey = inspect_config(kube, snapshot, credentials, requested)
    except StepError as error:
        # Report any failed safety checks instead of the planning error.
        if guards:
            raise Refused.because([*guards, *forbidden(requested or [])]) from error
        raise
    if config_survey.plan.restarts and not (allow_outage or resumed or config_survey.refusals):
        static = ", ".join(sorted(config_survey.plan.static))
        guards += [
            f"a restart is needed for {static}, and {reason}" for reason in too_few_servers(snapshot.topology.expected)
        ]
    if config_survey.plan.restarts:
        guards += snapshot.cluster_set.switch_refusals(cluster)
        guards += [] if resumed else handover_refusals(kube.namespace, snapshot.topology, credentials)
    if any(setting.name == TRANSACTION_LIMIT for setting in requested or ()):
        guards += snapshot.cluster_set.replica_refusals(cluster, f"MySQL Shell keeps {TRANSACTION_LIMIT} at 0: omit it")
    log("plan-made", cluster=cluster, changes=_changed_names(config_survey.plan), restarts=config_survey.plan.restarts)
    planned = (
        _outputs(config_survey, describe_dry_run(config_survey, [*guards, *config_survey.refusals], cluster))
        if dry_run
        else None
    )
    if planned is not None and (guards or config_survey.refusals):
        planned = replace(planned, changed="")  # Report no changed settings, because the run is refused.
    if guards:
        raise Refused.because([*guards, *forbidden(requested or [])], planned)
    if config_survey.refusals:
        raise BadParameters(f"Nothing was changed: {'; '.join(config_survey.refusals)}.", planned)
    # A resumed run has already changed spec.mycnf, so read the original spec.mycnf from the cluster lock.
    old, new = (before.files if before else config_survey.plan.before).mycnf, config_survey.plan.after.mycnf
    git_change = gitops.announce(resource, {"mycnf": new} if new != old else {})
    if planned is not None:
        return replace(planned, git_change=git_change)
    if config_survey.plan.is_done and before is None:
        return _outputs(config_survey, _summary(cluster, config_survey, [], "already applied"))
    refuse_if_stopped(stop_reason)
    if before is None:
        before = _current_config(kube, cluster, credentials, config_survey.plan)
    expires_after = lock_lifetime(len(config_survey.plan.restarts))
    with hold_lock(kube, cluster, workflow, NAME, state=before.values(), expires_after=expires_after) as held:
        try:
            restarted = _apply(
                kube, cluster, workflow, credentials, config_survey.plan, before, member_timeout_seconds, stop_reason
            )
        except Temporary:
            raise  # Do not roll back here. Either a retry resumes this run or the exit handler rolls it back.
        except StepError as error:
            error.args = (f"{error} {_undo_after_failure(kube, cluster, held, before, credentials)}",)
            raise
    summary = _summary(cluster, config_survey, restarted, "verified on every member")
    return replace(_outputs(config_survey, summary, restarted), git_change=git_change)


def refusals(snapshot: ClusterSnapshot, workflow: str) -> list[str]:
    """Return the reasons not to start now. Settings apply to all members, so all must be ONLINE."""
    # Skip the cluster size check, because the caller runs it only if the change requires a restart.
    return reasons_not_to_restart(snapshot, allow_outage=True) + lock_refusals(snapshot.cluster, workflow)


def _current_config(kube: Kube, cluster: str, credentials: Credentials, plan: Plan) -> SavedConfig:
    """Read the state that a rollback needs, before anything is changed."""
    pods = kube.servers(cluster)
    members = {}
    for pod, address in _addresses(pods, plan).items():
        with session(address, SERVER_PORT, credentials, what=pod) as connection:
            members[pod] = tuple(read_variables(connection, plan.dynamic))
    servers = {instance.pod: instance.identity(Method.POD) for instance in map(server_instance, pods)}
    return SavedConfig(files=plan.before, wrote=plan.after, members=members, servers=servers)


def _apply(
    kube: Kube,
    cluster: str,
    workflow: str,
    credentials: Credentials,
    plan: Plan,
    before: SavedConfig,
    seconds: int,
    stop_reason: Callable[[], str],
) -> list[str]:
    """Store the settings, apply dynamic variables, restart servers for static variables, and verify the result."""
    cluster_config.write(kube, cluster, before.wrote, [before.files])
    pods = plan.restarts
    # Apply dynamic settings before static ones, so that a rejected value is detected before any restart.
    # Persist the settings only after the restarts, since a bad persisted value cannot be reset on a stopped server.
    _set_dynamic(kube, cluster, credentials, plan, before, persist=not pods)
    if not pods:
        return []
    static = replace(plan, requested=tuple(setting for setting in plan.requested if setting.name in plan.static))
    restarted = roll(
        kube,
        cluster,
        credentials,
        pods,
        before.servers,
        workflow=workflow,
        seconds=seconds,
        stop_reason=stop_reason,
        verify=lambda pod: _read_back(kube, cluster, credentials, static, pod),
    )
    _set_dynamic(kube, cluster, credentials, plan, before, persist=True)
    return restarted


def _set_dynamic(
    kube: Kube, cluster: str, credentials: Credentials, plan: Plan, before: SavedConfig, *, persist: bool
) -> None:
    """Set the dynamic variables on all members, and restore the old values on failure.

    If `persist` is true, the values are also persisted and verified. All connections are opened before the first
    change, because a new setting may make the server reject new connections.
    """
    addresses = _addresses(kube.servers(cluster), plan)

    def verify_connection(pod: str) -> None:
        try:
            with session(addresses[pod], SERVER_PORT, credentials, what=pod, timeout=TIMEOUT) as connection:
                query(connection, "SELECT @@server_uuid")
        except StepError as error:
            raise connection_refused(pod, error) from error

    with ExitStack() as stack:
        members = {
            pod: stack.enter_context(session(address, SERVER_PORT, credentials, what=pod))
            for pod, address in addresses.items()
        }
        try:
            set_everywhere(members, plan.missing, plan.static, persist=persist, verify_connection=verify_connection)
            for pod, connection in members.items() if persist else ():
                _compare(connection, pod, plan)
        except StepError as error:
            if not isinstance(error, Temporary):
                restore_through_open_connections(members, before.members)
            raise


def _addresses(pods: Sequence[Object], plan: Plan) -> dict[str, str]:
    """Return the address of every member by pod name. Raise Temporary if a member has none."""
    addresses = server_addresses(list(pods))
    if absent := [state.pod for state in plan.states if not addresses.get(state.pod)]:
        raise Temporary(
            f"{', '.join(absent)} cannot be reached, but settings must be applied to every member. The step will be "
            "retried."
        )
    return addresses


def _read_back(kube: Kube, cluster: str, credentials: Credentials, plan: Plan, pod: str) -> None:
    """Raise SettingRejected if a pod's server does not have the requested values."""
    address = _addresses(kube.servers(cluster), plan)[pod]
    with session(address, SERVER_PORT, credentials, what=pod, timeout=TIMEOUT) as connection:
        _compare(connection, pod, plan)


def _compare(connection: Connection, pod: str, plan: Plan) -> None:
    server = read_server(connection, pod)
    state = MemberSettings(
        pod=pod, settings=server.settings, persisted=server.persisted, sources=sources_of(connection, plan.requested)
    )
    if differing := [setting for setting in plan.requested if not state.accepted(setting)]:
        values = ", ".join(
            (f"{setting.name}={state.settings.get(setting.name)!r} instead of {setting.written!r}")
            for setting in differing
        )
        raise SettingRejected(pod, f"it reports {values}")


def _undo_after_failure(kube: Kube, cluster: str, held: HeldLock, before: SavedConfig, credentials: Credentials) -> str:
    """Roll the change back, and return a sentence that describes the result."""
    try:
        done = undo(kube, cluster, held.lock.workflow, before, credentials=credentials)
    except StepError as error:
        held.keep()
        return f"The rollback failed ({error}). The exit handler or the CronWorkflow reap will retry it."
    return f"The change was rolled back: {'; '.join(done)}."


def _changed_names(plan: Plan) -> list[str]:
    """Return the names of the settings that the plan changes, either on a member or in the stored configuration."""
    before, after = plan.before, plan.after
    texts = [(before.mycnf or "", after.mycnf or ""), (before.config_map, after.config_map)]
    files = {
        name
        for old, new in ((settings_of(old_text), settings_of(new_text)) for old_text, new_text in texts)
        for name in {*old, *new}
        if old.get(name) != new.get(name)
    }
    return sorted(files | {setting.name for settings in plan.missing.values() for setting in settings})


def _outputs(config_survey: ConfigSurvey, summary: str, restarted: Sequence[str] = ()) -> SetConfigOutputs:
    names = _changed_names(config_survey.plan)
    return SetConfigOutputs(changed=",".join(names), drift=len(names), restarted=",".join(restarted), summary=summary)


def _summary(cluster: str, config_survey: ConfigSurvey, restarted: Sequence[str], outcome: str) -> str:
    requested = ", ".join(f"{setting.name}={setting.written}" for setting in config_survey.plan.requested) or "nothing"
    lines = wrapped(f"{cluster}: {requested}; {outcome}")
    if _changed_names(config_survey.plan):
        lines += ["Before the change:", *config_survey.plan.table().splitlines()]
    if restarted:
        lines += wrapped(f"restarted: {', '.join(restarted)}")
    return "\n".join(lines + [line for note in config_survey.notes for line in wrapped(f"note: {note}")])


def describe_dry_run(config_survey: ConfigSurvey, refusals: Sequence[str], cluster: str) -> str:
    """Format the result of a dry run for a terminal."""
    names, restarts = _changed_names(config_survey.plan), config_survey.plan.restarts
    lines = [f"{DRY_RUN} On cluster {cluster}:"]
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
