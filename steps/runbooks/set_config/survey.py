"""Inspection of every member's settings and the stored configuration, before set-config changes anything."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import quantity
from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.clients.mysql.option_file import loose_settings, same_value, settings_of
from steps.cluster.health.config_drift import judge_members_settings
from steps.cluster.health.finding import OK
from steps.cluster.model.client import Kube
from steps.cluster.model.config import stored as cluster_config
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.operations.repair.lockout import stored_lockouts
from steps.cluster.state.facts.read_servers import read_server
from steps.cluster.state.facts.values import Server
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.runbooks.set_config.plan import (
    COMMAND_LINE,
    ConfigPlan,
    MemberSettings,
    config_as_in_spec,
    config_with_settings,
)
from steps.runbooks.set_config.settings import DEFAULT, Setting, forbidden, of_names, warnings
from steps.runbooks.set_config.side_effects import SideEffects, find_side_effects
from steps.runbooks.set_config.validate import check, sources_of

TIMEOUT = 15.0
"""Timeout in seconds for connecting to a member and for each query."""


@dataclass(frozen=True)
class ConfigSurvey:
    """The plan for a configuration change, with any reasons to refuse it and any notes for the user."""

    plan: ConfigPlan
    refusals: list[str]
    notes: list[str]


def read_stored(cluster: ClusterHandle) -> StoredConfig:
    """Return the stored configuration. Raise BadParameters if the cluster has no ConfigMap."""
    try:
        return cluster_config.read(cluster)
    except NotFound as error:
        raise cluster_config.config_map_missing(error, cluster.name) from error


def inspect_config(
    kube: Kube,
    snapshot: ClusterSnapshot,
    credentials: Credentials,
    requested: Sequence[Setting] | None,
    files: StoredConfig,
) -> ConfigSurvey:
    """Read the current settings and plan the changes. If `requested` is None, plan to reapply spec.mycnf.

    Args:
        files: The stored configuration before the run's first change.

    Raises:
        Temporary: A member does not respond.
    """
    cluster = snapshot.cluster.name
    refusals, notes, dropped = list[str](), list[str](), tuple[str, ...]()
    if requested is None:
        written = of_names(settings_of(files.mycnf or ""))
        # Do not apply forbidden settings from spec.mycnf. For example, super_read_only=ON would stop all writes.
        selected = [setting for setting in written if not forbidden([setting])]
        notes += [f"stored, but not applied to any member: {reason}" for reason in forbidden(written)]
        refusals += [
            f"spec.mycnf locks applications out; remove that with settings={name}=DEFAULT"
            for name in stored_lockouts(files.mycnf or "")
        ]
        after, dropped = config_as_in_spec(files)
        is_stored = files.config_map == after.config_map
        effects = SideEffects() if is_stored else _side_effects(snapshot, credentials, selected)
        after = config_with_settings(after, effects.added)
    else:
        selected = [setting for setting in requested if not forbidden([setting])]
        refusals += forbidden(requested) + too_big(snapshot.servers, selected)
        refusals += not_by_default(selected, cluster_config.operator_variables(ClusterHandle(kube, cluster)))
        notes += warnings(selected)
        effects = _side_effects(snapshot, credentials, selected)
    selected += effects.added
    refusals += effects.refusals
    notes += effects.notes
    stored = settings_of(files.mycnf or "") | settings_of(files.config_map)
    servers, answers, sources = list[Server](), {}, {}
    for pod, address in server_addresses(snapshot.servers).items():
        with session(address, SERVER_PORT, credentials, what=pod, timeout=TIMEOUT, read_timeout=TIMEOUT) as connection:
            servers.append(read_server(connection, pod))
            sources[pod] = sources_of(connection, selected)
            answers[pod] = {answer.name: answer for answer in check(connection, selected, stored)}
    accepted, dynamic = [], {}
    options: list[Setting] = []
    for setting in selected:
        responses = {pod: answer[setting.name] for pod, answer in answers.items()}
        rejections = {pod: answer.refused for pod, answer in responses.items() if answer.refused}
        if rejections and requested is None and not _reaches_new_pods(setting, files):
            if not all(_has_setting(server, setting) for server in servers):
                notes.append(f"skipped, because the members reject it: {'; '.join(sorted(set(rejections.values())))}")
            continue
        if rejections:
            reporter = "" if len(rejections) == len(responses) else f" (reported by {', '.join(rejections)})"
            refusals += [f"{reason}{reporter}" for reason in sorted(set(rejections.values()))]
            if all(setting.name not in server.settings for server in servers):
                continue  # No member recognizes this variable, so omit it from the plan.
        elif setting.is_default and not any(setting.name in found for found in sources.values()):
            options.append(setting)  # It is not a variable, so only its line can be removed.
            notes.append(f"{setting.name} is removed; a running member keeps it until its pod is replaced")
            continue
        accepted.append(setting)
        dynamic[setting.name] = all(answer.dynamic for answer in responses.values())
    if requested is None:
        notes += [
            (
                f"{name} is removed from the ConfigMap because it is not in spec.mycnf; a running member keeps the "
                "value until its pod is replaced"
            )
            for name in dropped
        ]
    else:
        after = config_with_settings(files, [*accepted, *options])
    notes += [
        (
            f"{setting.name}: a restarted container reads its pod's old copy of the ConfigMap and may get the old "
            "value again; run rolling-restart with method=pod to replace every pod"
        )
        for setting in accepted
        if setting.is_default and dynamic[setting.name] and setting.name in settings_of(files.config_map)
    ]
    refusals += [
        (
            f"{name}=DEFAULT: a command-line option of the server in {pod} sets it, so the default would be lost at "
            "the next restart"
        )
        for pod, found in sources.items()
        for name, source in found.items()
        if source == COMMAND_LINE
    ]
    states = tuple(
        MemberSettings(server.pod, server.settings, server.persisted, sources[server.pod]) for server in servers
    )
    notes += [
        f"the members differ in settings that were not requested: {finding.seen}"
        for finding in judge_members_settings(_without(servers, selected))
        if finding.severity != OK
    ]
    return ConfigSurvey(
        ConfigPlan(
            requested=tuple(accepted), dynamic=dynamic, states=states, before=files, after=after, dropped=dropped
        ),
        refusals,
        notes,
    )


def _side_effects(snapshot: ClusterSnapshot, credentials: Credentials, settings: Sequence[Setting]) -> SideEffects:
    for pod, address in server_addresses(snapshot.servers).items():
        with session(address, SERVER_PORT, credentials, what=pod, timeout=TIMEOUT, read_timeout=TIMEOUT) as connection:
            return find_side_effects(connection, settings)
    return SideEffects()


def not_by_default(requested: Sequence[Setting], operator_files: Mapping[str, str]) -> list[str]:
    """Return a refusal for each `name=DEFAULT` setting that the operator's option files would override."""
    return [
        (
            f"{setting.name}=DEFAULT: {operator_files[setting.name]} in the cluster's ConfigMap sets it, so the "
            "default would be lost at the next restart; specify a value"
        )
        for setting in requested
        if setting.is_default and setting.name in operator_files
    ]


def too_big(pods: Sequence[Object], requested: Sequence[Setting]) -> list[str]:
    """Return a refusal if the requested buffer pool does not fit in the memory limit of a server container."""
    limits = {
        name_of(pod): limit
        for pod in pods
        for container in pod["spec"].get("containers") or []
        if container["name"] == SERVER_CONTAINER
        and quantity(limit := str(((container.get("resources") or {}).get("limits") or {}).get("memory") or ""))
    }
    if not limits:
        return []
    pod, limit = min(limits.items(), key=lambda item: quantity(item[1]))
    return [
        (
            f"{setting.name}={setting.written} does not fit in the {limit} memory limit of container "
            f"{SERVER_CONTAINER} in {pod}, so the kernel would kill the server"
        )
        for setting in requested
        if setting.name == "innodb_buffer_pool_size"
        and isinstance(setting.value, int)
        and setting.value >= quantity(limit)
    ]


def _reaches_new_pods(setting: Setting, files: StoredConfig) -> bool:
    """Return whether a line of spec.mycnf is yet to be copied to the ConfigMap, and stops mysqld if it is invalid."""
    is_copied = same_value(settings_of(files.config_map).get(setting.name, DEFAULT), setting.written)
    return not is_copied and setting.name not in loose_settings(files.mycnf or "")


def _has_setting(server: Server, setting: Setting) -> bool:
    return MemberSettings(server.pod, server.settings, server.persisted).has(setting)


def _without(servers: Sequence[Server], settings: Sequence[Setting]) -> list[Server]:
    names = {setting.name for setting in settings}
    return [
        Server(server.pod, server.at, settings={k: v for k, v in server.settings.items() if k not in names})
        for server in servers
    ]
