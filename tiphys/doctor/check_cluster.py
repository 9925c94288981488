"""Checks the Kubernetes version, the required CRDs, the storage class and the namespace."""

import json
from collections.abc import Iterator
from contextlib import suppress

from steps.clients.kube import installation
from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import config_map_data
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.kubectl import kubectl
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.s3.settings import CONFIG_MAP
from steps.cluster.model.spec.profiles import DEFAULT, PROFILES, parse_profile
from steps.core.documents import lookup
from steps.core.errors import BadParameters
from tiphys.clients.objects import ObjectClient, UnknownKind
from tiphys.doctor.check_controllers import Controllers
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.install import applyset, existing, upstream
from tiphys.install.bus import restart_commands
from tiphys.install.ready import unready
from tiphys.install.rejections import repeats_an_event
from tiphys.install.upstream import Upstream

DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"
ENFORCE = "pod-security.kubernetes.io/enforce"


def kubernetes(kube: ObjectClient) -> Finding:
    installed = str(kube.call("GET", "/version").get("gitVersion", ""))
    number = upstream.parsed(installed)
    if number and number[:2] < upstream.KUBERNETES_OLDEST:
        oldest = ".".join(map(str, upstream.KUBERNETES_OLDEST))
        return Finding("kubernetes", WARNING, f"{installed}; versions older than {oldest} are untested", ())
    return Finding("kubernetes", OK, f"{installed} at {kube.host}")


def kinds(kube: ObjectClient, part: Upstream) -> Finding:
    """Check that a dependency's CRDs are installed."""
    existing = {resource.kind for resource in kube.resources_of(part.api)}
    missing = [kind for kind in part.kinds if kind not in existing]
    name = f"{part.check_prefix}-kinds"
    if missing:
        text = f"{part.name}: missing {', '.join(missing)} in {part.api}"
        optional = ("or install without the webhook: --no-events",) if part is upstream.EVENTS else ()
        return Finding(name, ERROR, text, ("install it:", *part.install_commands, *optional), blocks=True)
    return Finding(name, OK, f"{part.name}: {', '.join(part.kinds)} in {part.api}")


def storage_class(kube: ObjectClient) -> Finding:
    """Check that MySQL's volumes have a storage class: that of the default profile, or the default one."""
    if kube.where.platform is not None:
        return Finding("storage-class", OK, "not needed on the local platform")
    fix = (
        "name a class in the default profile (docs/deploy.md#profiles), or mark one as the default:",
        kubectl(f"annotate storageclass NAME {DEFAULT_CLASS}=true"),
    )
    try:
        listed = kube.objects_of(kube.resource("storage.k8s.io/v1", "StorageClass"))
    except Forbidden, UnknownKind:
        return Finding("storage-class", WARNING, "you do not have permission to list storage classes")
    if finding := _class_of_default_profile(kube, [name_of(item) for item in listed]):
        return finding
    defaults = [name_of(item) for item in listed if Meta(item).annotations.get(DEFAULT_CLASS) == "true"]
    if defaults:
        return Finding("storage-class", OK, f"{', '.join(defaults)} is the default")
    names = ", ".join(name_of(item) for item in listed) or "none"
    text = f"no default storage class, so MySQL's volumes cannot be provisioned (available: {names})"
    return Finding("storage-class", ERROR, text, fix)


def _class_of_default_profile(kube: ObjectClient, classes: list[str]) -> Finding | None:
    fix = ("correct the profile:", f"kubectl -n {kube.namespace} edit configmap {PROFILES}")
    try:
        text = config_map_data(existing.find(kube, "v1", "ConfigMap", PROFILES), [DEFAULT]).get(DEFAULT)
        name = text and lookup(parse_profile(DEFAULT, text), "datadirVolumeClaimTemplate", "storageClassName")
    except Forbidden:
        return None
    except BadParameters as error:
        return Finding("storage-class", ERROR, str(error), fix)
    if not name:
        return None
    if name in classes:
        return Finding("storage-class", OK, f"{name}, from the default profile")
    return Finding("storage-class", ERROR, f"the default profile names {name}, which does not exist", fix)


def namespace(kube: ObjectClient, operator: Controllers, *, with_bus: bool = True) -> Iterator[Finding]:
    """Check the namespace's Pod Security level, its installed Tiphys version, and its event bus.

    `operator` is the result of the search for the MySQL operator's controllers.
    """
    try:
        live = kube.find_object({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": kube.namespace}})
    except Forbidden:
        yield Finding("namespace", WARNING, f"you do not have permission to read the namespace {kube.namespace}")
        return
    if live is None:
        yield Finding("namespace", OK, f"{kube.namespace} does not exist yet; the install creates it")
        return
    if (live.get("status") or {}).get("phase") == "Terminating":
        text = f"{kube.namespace} is being deleted"
        yield Finding("namespace", ERROR, text, ("wait until it is gone, then install",), blocks=True)
        return
    level = Meta(live).labels.get(ENFORCE, "")
    if level == "restricted" and not operator.is_stand_in:
        text = f"{kube.namespace}: Pod Security level {level} rejects the default pods of Oracle's operator"
        label = kubectl(f"label --overwrite namespace {kube.namespace} {ENFORCE}=baseline")
        cure = "deploy with profile=restricted (operator 9.1 or newer, no log collector), or use the baseline level:"
        yield Finding("namespace", WARNING, text, (cure, label))
    else:
        yield Finding("namespace", OK, f"{kube.namespace}; Pod Security level: {level or 'not enforced'}")
    parent = existing.find(kube, "v1", "ConfigMap", applyset.PARENT)
    if parent is not None:
        data = parent.get("data") or {}
        text = f"version {data.get('version')}, overlays: {data.get('overlays') or 'none'}"
        yield Finding("installed", OK, text)
    if with_bus:
        yield from event_bus(kube)


def event_bus(kube: ObjectClient, *, is_shared: bool = False) -> Iterator[Finding]:
    """Check the EventBus named `default`. A shared bus must already exist, because an install does not create it."""
    try:
        bus = kube.find_object(
            {"apiVersion": "argoproj.io/v1alpha1", "kind": "EventBus", "metadata": {"name": "default"}}
        )
    except UnknownKind:
        return
    except Forbidden:
        yield Finding("event-bus", WARNING, f"you do not have permission to read the EventBus in {kube.namespace}")
        return
    if bus is None and is_shared:
        fix: tuple[str, ...] = ("create the shared bus first, or correct --events-namespace",)
        yield Finding("event-bus", ERROR, f"no EventBus default in namespace {kube.namespace}", fix, blocks=True)
        return
    if bus is None:
        yield Finding("event-bus", OK, "does not exist yet; the install creates it")
        return
    missing = unready(bus)
    if missing and kube.where.platform is None:
        command = f"kubectl -n {kube.namespace} describe eventbus default"
        fix = (f"for details: {command}",)
        if "failed to update jetstream statefulset" in missing:
            fix = (
                "to give the bus its volume, recreate it and restart its clients:",
                *restart_commands(kube.namespace),
            )
        yield Finding("event-bus", WARNING, f"not ready: {missing}", fix)
    else:
        yield Finding("event-bus", OK, "ready")
    if "nats" in (bus.get("spec") or {}):
        sensors = kube.readable("argoproj.io/v1alpha1", "Sensor", labels="app.kubernetes.io/part-of=tiphys")
        if invalid := ", ".join(name_of(sensor) for sensor in sensors if repeats_an_event(sensor)):
            text = f"the bus is NATS Streaming, on which these Sensors are invalid and start no runs: {invalid}"
            yield Finding("event-bus", WARNING, text, ("upgrade their installations to Tiphys 0.5.0 or later",))
    if kube.where.platform is None and not _survives_eviction(bus):
        text = "it has no volume, so triggers stop after an eviction or a node drain"
        advice = "ask its owner to set" if is_shared else "upgrade Tiphys (docs/install.md), or set"
        yield Finding("event-bus-storage", WARNING, text, (f"{advice} spec.jetstream.persistence on a new EventBus",))


def _survives_eviction(bus: Object) -> bool:
    """Return whether a bus has volumes. Replicas are not enough, because only one of them has a Sensor's state."""
    jetstream = bus["spec"].get("jetstream")
    return jetstream is None or jetstream.get("persistence") is not None


def installation_id(kube: ObjectClient) -> Iterator[Finding]:
    """Warn if the ID that marks this installation's backups depends on a bundle of certificates, as on OpenShift."""
    check = installation.SETTING
    try:
        with suppress(NotFound):
            settings = config_map_data(kube.get("configmaps", CONFIG_MAP), [check])
            if installation.parse_id(settings.get(check, "")):
                return
        bundle = kube.config_map("kube-root-ca.crt").get("ca.crt", "")
    except Forbidden, NotFound:
        return
    except BadParameters as error:
        yield Finding(check, ERROR, str(error))
        return
    if bundle.count("BEGIN CERTIFICATE") > 1:
        text = "the cluster has several CA certificates; if one is renewed, mirrors stop and old backups are not pruned"
        patch = json.dumps({"data": {check: installation.fingerprint(bundle.encode())}}, separators=(",", ":"))
        command = kubectl(f"-n {kube.namespace} patch configmap {CONFIG_MAP} -p '{patch}'")
        yield Finding(check, WARNING, text, ("once Tiphys is installed, fix the current ID:", command))
