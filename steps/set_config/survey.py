"""What set-config reads before it changes anything: every member's settings, and the stored ones."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from steps.health.config_drift import judge_members_settings
from steps.health.finding import OK
from steps.health.read_servers import read_server
from steps.health.servers import Server
from steps.health.storage import quantity
from steps.kube.client import Kube, Object
from steps.kube.errors import NotFound
from steps.kube.pods import name_of
from steps.mysql import cluster_config
from steps.mysql.connection import SERVER_PORT, Credentials, session
from steps.mysql.option_file import settings_of
from steps.mysql.restart_plan import SERVER_CONTAINER
from steps.mysql.topology import server_addresses
from steps.mysql.waiting import ClusterSnapshot
from steps.set_config.plan import COMMAND_LINE, MemberSettings, Plan, config_as_in_spec, config_with_settings
from steps.set_config.settings import Setting, forbidden, of_names, warnings
from steps.set_config.validate import check, sources_of

TIMEOUT = 15.0
"""Seconds for each connection to a member, and for its answers."""


@dataclass(frozen=True)
class ConfigSurvey:
    """The plan for a request, and what prevents it.

    Attributes:
        plan: what is to be done.
        refusals: why the request is refused.
        notes: what people should know.
    """

    plan: Plan
    refusals: list[str]
    notes: list[str]


def inspect_config(
    kube: Kube, snapshot: ClusterSnapshot, credentials: Credentials, requested: Sequence[Setting] | None
) -> ConfigSurvey:
    """Read the members' and the stored settings, and plan the request; None restores those of spec.mycnf.

    Raises:
        BadParameters: the cluster has no ConfigMap.
        Temporary: a member does not answer.
    """
    cluster = str(snapshot.cluster["metadata"]["name"])
    try:
        files = cluster_config.read(kube, cluster)
    except NotFound as error:
        raise cluster_config.config_map_missing(error, cluster) from error
    refusals, notes, dropped = list[str](), list[str](), tuple[str, ...]()
    if requested is None:
        written = of_names(settings_of(files.mycnf or ""))
        # A primary that is given super_read_only=ON, which a my.cnf may well say, takes no more writes.
        selected = [one for one in written if not forbidden([one])]
        notes += [f"only written down, and set on no member: {why}" for why in forbidden(written)]
        after, dropped = config_as_in_spec(files)
    else:
        selected = [one for one in requested if not forbidden([one])]
        refusals += forbidden(requested) + too_big(snapshot.servers, selected)
        refusals += not_by_default(selected, cluster_config.operator_variables(kube, cluster))
        notes += warnings(selected)
    servers, answers, sources = list[Server](), {}, {}
    for pod, address in server_addresses(snapshot.servers).items():
        with session(address, SERVER_PORT, credentials, what=pod, timeout=TIMEOUT, read_timeout=TIMEOUT) as connection:
            servers.append(read_server(connection, pod))
            sources[pod] = sources_of(connection, selected)
            answers[pod] = {answer.name: answer for answer in check(connection, selected)}
    accepted, dynamic = [], {}
    for one in selected:
        responses = {pod: answer[one.name] for pod, answer in answers.items()}
        rejections = {pod: answer.refused for pod, answer in responses.items() if answer.refused}
        if rejections and requested is None:
            if not all(_has_setting(server, one) for server in servers):
                notes.append(f"left alone, as no member can be told: {'; '.join(sorted(set(rejections.values())))}")
            continue
        if rejections:
            whose = "" if len(rejections) == len(responses) else f" (says {', '.join(rejections)})"
            refusals += [f"{why}{whose}" for why in sorted(set(rejections.values()))]
            if all(one.name not in server.settings for server in servers):
                continue  # unknown to all: it has no kind, and no place in a plan
        accepted.append(one)
        dynamic[one.name] = all(answer.dynamic for answer in responses.values())
    if requested is None:
        notes += [
            f"{name} is taken out of the ConfigMap, for spec.mycnf lacks it; a member that runs with it does until "
            "its pod is new"
            for name in dropped
        ]
    else:
        after = config_with_settings(files, accepted)
    notes += [
        f"{one.name}: a container that starts again in its pod reads the pod's old copy of the ConfigMap, and may have "
        "that value again; rolling-restart with method=pod makes every pod anew"
        for one in accepted
        if one.is_default and dynamic[one.name] and one.name in settings_of(files.config_map)
    ]
    refusals += [
        f"{name}=DEFAULT: the arguments of the server in {pod} set it, so a default would go with its next start"
        for pod, found in sources.items()
        for name, source in found.items()
        if source == COMMAND_LINE
    ]
    states = tuple(
        MemberSettings(pod=one.pod, settings=one.settings, persisted=one.persisted, sources=sources[one.pod])
        for one in servers
    )
    notes += [
        f"nobody asked for a value of what the members have otherwise: {one.seen}"
        for one in judge_members_settings(_without(servers, selected))
        if one.severity != OK
    ]
    return ConfigSurvey(
        Plan(requested=tuple(accepted), dynamic=dynamic, states=states, before=files, after=after, dropped=dropped),
        refusals,
        notes,
    )


def not_by_default(requested: Sequence[Setting], operator_files: Mapping[str, str]) -> list[str]:
    """Return why settings cannot have their default: the operator's files give them a value."""
    return [
        f"{one.name}=DEFAULT: {operator_files[one.name]} of the cluster's ConfigMap sets it, so a "
        "default would go with the next start; give a value"
        for one in requested
        if one.is_default and one.name in operator_files
    ]


def too_big(pods: Sequence[Object], requested: Sequence[Setting]) -> list[str]:
    """Return why a buffer pool has no room in the servers' containers, where these have a limit."""
    limits = {
        name_of(pod): limit
        for pod in pods
        for container in pod["spec"].get("containers") or []
        if container["name"] == SERVER_CONTAINER
        and quantity(limit := str(((container.get("resources") or {}).get("limits") or {}).get("memory") or ""))
    }
    if not limits:
        return []
    pod, limit = min(limits.items(), key=lambda one: quantity(one[1]))
    return [
        f"{one.name}={one.written} has no room in the {limit} of memory that the container {SERVER_CONTAINER} of {pod} "
        "may use: the kernel would end the server"
        for one in requested
        if one.name == "innodb_buffer_pool_size" and isinstance(one.value, int) and one.value >= quantity(limit)
    ]


def _has_setting(server: Server, one: Setting) -> bool:
    return MemberSettings(server.pod, server.settings, server.persisted).has(one)


def _without(servers: Sequence[Server], settings: Sequence[Setting]) -> list[Server]:
    names = {one.name for one in settings}
    return [
        Server(one.pod, one.at, settings={name: value for name, value in one.settings.items() if name not in names})
        for one in servers
    ]
