"""Checks that the namespace's ResourceQuotas and LimitRanges admit the pods of Tiphys, with server-side dry runs."""

import re
from collections.abc import Iterator
from contextlib import suppress

import yaml

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import name_of
from steps.core.errors import StepError
from tiphys.clients.objects import ObjectClient
from tiphys.doctor import check_step_image
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding

CHECK = "quota"
_REFUSAL = re.compile(
    r"(?:failed quota|exceeded quota|(?:minimum|maximum) \S+ usage per|\S+ max limit to request|"
    r"spec\.\S+\.resources\.requests\S*:).*?(?=; ask for the permission|$)",
    re.DOTALL,
)
"""The part of an API error that comes from a ResourceQuota or a LimitRange."""
_BUS_CONTAINERS = ("containerTemplate", "reloaderContainerTemplate", "metricsContainerTemplate")


def installed_events(kube: ObjectClient) -> list[Object]:
    """Return the Tiphys EventBus and EventSources in the namespace, if there are any."""
    return kube.readable("argoproj.io/v1alpha1", "EventBus", "EventSource", labels="app.kubernetes.io/part-of=tiphys")


def check(kube: ObjectClient, objects: list[Object]) -> Iterator[Finding]:
    """Try one pod of each size that `objects` would start. Yield nothing if the namespace has no quota or limits."""
    root, names = f"/api/v1/namespaces/{kube.namespace}", []
    for plural in ("resourcequotas", "limitranges"):
        with suppress(Forbidden, NotFound):
            names += [name_of(item) for item in kube.call("GET", f"{root}/{plural}").get("items") or []]
    image = check_step_image.of(objects)
    if not names or image is None:
        return
    sizes: dict[str, tuple[str, Object]] = {}
    for owner, resources in _pod_sizes(objects, kube.namespace):
        sizes.setdefault(repr(resources), (owner, resources))
    refusals: dict[bool, str] = {}
    for owner, resources in sizes.values():
        try:
            kube.call("POST", f"{root}/pods", _pod(image, resources), query={"dryRun": "All"})
        except StepError as error:
            if not (match := _REFUSAL.search(str(error))):
                yield Finding(CHECK, WARNING, f"{', '.join(names)} could not be checked: {error}")
                return
            refusals.setdefault(match[0].startswith("exceeded quota"), f"{owner}: {match[0]}")
    show = f"kubectl -n {kube.namespace} describe resourcequota,limitrange"
    if False in refusals:
        fix = ("upgrade Tiphys, change its resources (docs/install.md), or change the limits:", show)
        yield Finding(CHECK, ERROR, f"pods are rejected, such as that of {refusals[False]}", fix)
    if True in refusals:
        fix = ("raise the quota, or reduce the resources of Tiphys (docs/install.md):", show)
        yield Finding(CHECK, WARNING, f"new pods must wait for free quota, such as that of {refusals[True]}", fix)
    if not refusals:
        yield Finding(CHECK, OK, f"{', '.join(names)}: each pod of Tiphys would be admitted")


def _pod_sizes(objects: list[Object], namespace: str) -> Iterator[tuple[str, Object]]:
    """Yield the owner of each pod, and its containers' resources by list and name, as Argo would create them."""
    for manifest in objects:
        owner, spec = f"{manifest['kind']} {name_of(manifest)}", manifest.get("spec") or {}
        if manifest["metadata"].get("namespace", namespace) != namespace:
            continue
        if manifest["kind"] == "WorkflowTemplate":
            patch = yaml.safe_load(spec.get("podSpecPatch") or "{}")
            added = {item["name"]: item for key in ("initContainers", "containers") for item in patch.get(key) or []}
            for template in spec.get("templates") or []:
                if main := template.get("container"):
                    main = added["main"] if "resources" in added.get("main", {}) else main
                    containers = _resources(wait=added.get("wait"), main=main)
                    yield owner, {"initContainers": _resources(init=added.get("init")), "containers": containers}
        elif manifest["kind"] in ("EventSource", "Sensor"):
            yield owner, {"containers": _resources(main=(spec.get("template") or {}).get("container"))}
        elif manifest["kind"] == "EventBus" and (bus := spec.get("jetstream")):
            main, reloader, metrics = map(bus.get, _BUS_CONTAINERS)
            yield owner, {"containers": _resources(main=main, reloader=reloader, metrics=metrics)}


def _resources(**containers: Object | None) -> Object:
    return {name: (container or {}).get("resources") or {} for name, container in containers.items()}


def _pod(image: check_step_image.StepImage, resources: Object) -> Object:
    pod = check_step_image.probe_pod(image, check_step_image.SECONDS, has_account=False)
    (container,) = pod["spec"]["containers"]
    for key, sizes in resources.items():
        pod["spec"][key] = [{**container, "name": name, "resources": size} for name, size in sizes.items()]
    return pod
