"""Checks the settings of Argo Workflows and Argo Events that the manifests cannot override.

:mod:`workflows.building.overrides` has the settings that the templates do override.
"""

from collections.abc import Iterator
from contextlib import suppress

import yaml

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.kubectl import kubectl
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.standby_role import role_of
from steps.core.text import join_names
from steps.orchestration.schedules.mirrors import with_mirror
from tiphys.clients.declared import clusters_with_declared, declarations_of
from tiphys.clients.objects import ObjectClient, display_name
from tiphys.doctor import argo_config
from tiphys.doctor.argo_config import ArgoConfig
from tiphys.doctor.check_controllers import Controllers
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.install import instance

CONFIG, INSTANCE = "argo-config", "argo-instance-id"
PARALLELISM_LABEL = "workflows.argoproj.io/parallelism-limit"
"""Namespace label that overrides the controller's `namespaceParallelism`."""
SPARE_SLOTS = 6
"""Number of concurrent Workflows needed in addition to the binlog archivers.

This allows for four runbooks (the default limit) and two scheduled runs.
"""
SHORT_TTL_SECONDS = 3600

_DEFAULTS = "workflowDefaults.spec"
_HARMFUL = (
    (
        "argo-initless-pods",
        ERROR,
        "initlessPod.enabled",
        "no step can start, because the templates patch the containers init and wait",
    ),
    (
        "argo-account",
        ERROR,
        f"{_DEFAULTS}.templateDefaults.serviceAccountName",
        "steps run with that ServiceAccount instead of their own",
    ),
    (
        "argo-locks",
        WARNING,
        f"{_DEFAULTS}.synchronization.semaphores",
        "each binlog archiver holds that semaphore permanently, and a game day holds it while its drills run",
    ),
    (
        "argo-pod-budget",
        WARNING,
        f"{_DEFAULTS}.podDisruptionBudget",
        "archivers and other steps can block the drain of a node",
    ),
    (
        "argo-pod-gc",
        WARNING,
        f"{_DEFAULTS}.podGC.strategy",
        "`tiphys logs` cannot show the logs of steps whose pods were deleted",
    ),
)
"""Controller settings that cause problems if they are set at all. Each entry is (check, level, setting, effect)."""

BUS_VERSION = "event-bus-version"
_EVENTS_SETTINGS = "controller-config.yaml"
"""ConfigMap key that lists the supported bus versions (Argo Events, pkg/reconciler/config.go, LoadConfig)."""

_REQUEUE = "DEFAULT_REQUEUE_TIME"
"""Environment variable for the delay before Argo's controller reconciles a changed run, such as after a pod ends.

The default is 10 s, and the lowest useful value is 1 s (Argo Workflows, workflow/controller/rate_limiters.go).
"""


def check(kube: ObjectClient, configs: list[ArgoConfig], instance_id: str, *, seen_all: bool) -> Iterator[Finding]:
    """Check the configuration of the Argo controller that would run the workflows.

    Yield a finding for each problem, or a single OK finding if there are no problems.

    Args:
        configs: Configurations of all controllers that were found.
        instance_id: Instance ID of the installation, or "".
        seen_all: Whether all namespaces could be searched for controllers.
    """
    config = argo_config.responsible(configs, kube.namespace, instance_id)
    if config is None:
        yield from _no_controller(kube.namespace, configs, instance_id, seen_all)
        return
    findings = [*_settings(config), *_parallelism(kube, config)]
    suffix = f", instance ID {instance_id}" if instance_id else ""
    yield from findings or [Finding(CONFIG, OK, f"ConfigMap {config.namespace}/{config.name}{suffix}")]


def check_installed(installed: list[Object], instance_id: str) -> Iterator[Finding]:
    """Yield an error if an installed object would start runs with an instance ID other than `instance_id`.

    This can happen if a Kustomize patch sets the ID on only some of the objects.
    """
    if names := [display_name(manifest) for manifest in installed if instance.ids_of(manifest) - {instance_id}]:
        shown = join_names(names, 3)
        text = f"{shown}: expected runs with {_describe(instance_id)}; other runs stay Pending"
        fix = (f"run `tiphys install --instance-id {instance_id or instance.NONE}`; for Kustomize see docs/install.md",)
        yield Finding(INSTANCE, ERROR, text, fix)


def _no_controller(namespace: str, configs: list[ArgoConfig], instance_id: str, seen_all: bool) -> Iterator[Finding]:
    watching = [config for config in configs if config.watches(namespace)]
    if unread := [config for config in watching if config.problem]:
        text = f"ConfigMap {unread[0].namespace}/{unread[0].name} was not checked: {unread[0].problem}"
        fix = (
            "ask Argo's administrator to run `tiphys doctor`; if the controller has an instanceID, use --instance-id",
        )
        yield Finding(CONFIG, WARNING, text, fix)
    elif watching:
        ids = sorted({config.instance_id for config in watching})
        text = (
            f"runs would stay Pending: they have {_describe(instance_id)}, but Argo's controller has "
            f"{' or '.join(map(_describe, ids))}"
        )
        fix = (f"install with {' or '.join(f'--instance-id {each or instance.NONE}' for each in ids)}",)
        yield Finding(INSTANCE, ERROR if seen_all else WARNING, text, fix, blocks=seen_all)
    elif limited := [config for config in configs if config.get("namespace") not in (None, "", namespace)]:
        text = f"Argo runs only Workflows of namespace {limited[0].get('namespace')}, not {namespace}"
        yield Finding(CONFIG, ERROR, text, _fix(limited[0], "remove the `namespace` setting"))


def _settings(config: ArgoConfig) -> Iterator[Finding]:
    for name, level, path, effect in _HARMFUL:
        if config.get(path):
            yield Finding(name, level, f"{path} is set: {effect}", _fix(config, "remove it"))
    if config.get("workflowRestrictions.templateReferencing") == "Secure":
        text = "templateReferencing is Secure: an upgrade of Tiphys fails all active runs, without their cleanup"
        fix = ("upgrade only when `tiphys runs` shows no active runs except archivers, which restart automatically",)
        yield Finding("argo-secure", WARNING, text, (*fix, *_fix(config, "or set it to Strict")))
    if config.get(f"{_DEFAULTS}.podSpecPatch"):
        text = "the default podSpecPatch does not apply to Tiphys, because its templates have their own"
        fix = ("if it sets a proxy or a priority class, repeat that in the values (docs/install.md#pods)",)
        yield Finding("argo-pod-patch", WARNING, text, fix)
    strategies = [config.get(f"{_DEFAULTS}.{path}") for path in ("templateDefaults.retryStrategy", "retryStrategy")]
    inherited = next((strategy for strategy in strategies if isinstance(strategy, dict)), None)
    if inherited is not None and inherited.get("limit") is None:
        text = "the default retryStrategy has no limit: a cleanup that keeps failing never releases its cluster's lock"
        yield Finding("argo-retries", WARNING, text, _fix(config, "add a limit"))
    ttls = [config.get(f"{_DEFAULTS}.ttlStrategy.secondsAfter{end}") for end in ("Completion", "Success", "Failure")]
    if short := [ttl for ttl in ttls if isinstance(ttl, int) and ttl < SHORT_TTL_SECONDS]:
        text = f"the default ttlStrategy deletes runs after {min(short)} s; `tiphys report` cannot find them afterwards"
        yield Finding("argo-ttl", WARNING, text, _fix(config, f"raise it to at least {SHORT_TTL_SECONDS}"))


def _parallelism(kube: ObjectClient, config: ArgoConfig) -> Iterator[Finding]:
    limits = {name: str(config.get(name)) for name in ("parallelism", "namespaceParallelism")}
    with suppress(Forbidden, NotFound):
        labels = Meta(kube.call("GET", f"/api/v1/namespaces/{kube.namespace}")).labels
        if PARALLELISM_LABEL in labels:
            limits = {"parallelism": limits["parallelism"], PARALLELISM_LABEL: labels[PARALLELISM_LABEL]}
    numbers = [(int(value), name) for name, value in limits.items() if value.isdecimal() and int(value) > 0]
    if not numbers:
        return
    limit, name = min(numbers)
    endless = 0
    with suppress(Forbidden, NotFound):
        clusters = clusters_with_declared(kube)
        cluster_labels = [Meta(item).labels for item in clusters]
        endless = sum(each.get(name) == "on" for each in cluster_labels for name in (BINLOGS_LABEL, JOIN_GUARD))
        endless += len(with_mirror(declarations_of(kube), clusters, kube.namespace))
        endless += sum(role_of(each).must_be_fenced for each in clusters)
    needed = endless + SPARE_SLOTS
    if limit >= needed:
        return
    # It is an error if the limit leaves room for fewer than two Workflows besides those that never end.
    # A game day needs room for two Workflows, because it runs at the same time as its current drill.
    level = ERROR if limit - endless < 2 else WARNING
    effect = "game days or all runs wait forever" if level == ERROR else "backups and cleanups may have to wait"
    text = (
        f"{name} allows {limit} concurrent Workflows, and guards, mirrors, followers and binlog archivers use "
        f"{endless} of them: {effect}"
    )
    fix: tuple[str, ...] = (kubectl(f"label --overwrite namespace {kube.namespace} {PARALLELISM_LABEL}={needed}"),)
    if name != PARALLELISM_LABEL:
        fix = _fix(config, f"raise it to at least {needed}")
    yield Finding("argo-parallelism", level, text, fix)


def _fix(config: ArgoConfig, action: str) -> tuple[str, ...]:
    return (f"{action}: kubectl -n {config.namespace} edit configmap {config.name}",)


def _describe(instance_id: str) -> str:
    return f"the instance ID {instance_id}" if instance_id else "no instance ID"


def requeue_time(controllers: Controllers) -> Iterator[Finding]:
    """Suggest a shorter requeue time if the Argo Workflows controller uses the default value."""
    for workload, container in controllers.workloads[:1]:
        if _REQUEUE in {variable["name"] for variable in container.get("env") or []}:
            continue
        meta = workload["metadata"]
        fix = (
            "this slows down short runs with several steps. To speed them up:",
            f"kubectl -n {meta['namespace']} set env {workload['kind'].lower()}/{meta['name']} {_REQUEUE}=1s",
        )
        text = "Argo waits 10 s after each step before it continues a run"
        yield Finding("requeue-time", OK, text, fix)


def bus_version(kube: ObjectClient, controllers: Controllers, objects: list[Object]) -> Iterator[Finding]:
    """Yield an error if Argo Events does not support the JetStream version of the EventBus.

    Yield nothing if the settings of the Argo Events controller cannot be read.
    """
    for workload, _ in controllers.workloads[:1]:
        supported = _bus_versions(kube, workload)
        required = {
            str(manifest["spec"]["jetstream"]["version"]) for manifest in objects if manifest["kind"] == "EventBus"
        }
        if supported and (missing := sorted(required - set(supported))):
            text = f"Argo Events does not support JetStream {', '.join(missing)}, so the event bus cannot start"
            location = f"ConfigMap that {Meta(workload).namespace}/{name_of(workload)} mounts"
            fix = (f"supported: {', '.join(supported)}", f"add the version to the {location}, key {_EVENTS_SETTINGS}")
            yield Finding(BUS_VERSION, ERROR, text, fix)


def _bus_versions(kube: ObjectClient, workload: Object) -> list[str]:
    """Return the JetStream versions in a controller's settings, or an empty list if they cannot be read."""
    namespace = Meta(workload).namespace
    for volume in workload["spec"]["template"]["spec"].get("volumes") or []:
        if not (name := (volume.get("configMap") or {}).get("name")):
            continue
        try:
            data = kube.within(namespace).get("configmaps", name).get("data") or {}
            settings = yaml.safe_load(data.get(_EVENTS_SETTINGS, ""))
            return [str(entry["version"]) for entry in settings["eventBus"]["jetstream"]["versions"]]
        except Forbidden, NotFound, yaml.YAMLError, KeyError, TypeError:
            continue
    return []
