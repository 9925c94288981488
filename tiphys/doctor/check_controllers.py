"""Checks that the controller of each dependency is running, and checks its version."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.install import upstream
from tiphys.install.upstream import Upstream

KINDS = ("deployments", "statefulsets")
STAND_IN = "mysql-local"
"""Image name of the stand-in operator for tests and trials (images/mysql-local)."""
_LABEL = "app.kubernetes.io/"
_MANAGED_LABELS = frozenset({"eventsource-name", "sensor-name", "mysql.oracle.com/cluster"})
"""Labels that mark a workload as created by Argo Events or by the MySQL operator.

Such a workload can use the same image as the controller that created it, so the image cannot distinguish the two.
"""


@dataclass(frozen=True)
class Controllers:
    """The controllers that were found for one dependency.

    Attributes:
        workloads: Pairs of workload and controller container. Those that watch our namespace come first, and among
            them those with ready pods.
        namespaces: Namespaces that were searched. Empty if all namespaces were searched.
    """

    workloads: list[tuple[Object, Object]] = field(default_factory=list)
    namespaces: list[str] = field(default_factory=list)

    @property
    def is_stand_in(self) -> bool:
        """Whether the controller is Tiphys's stand-in for Oracle's MySQL operator. Only `workloads[0]` is checked."""
        return any(_image(container) == STAND_IN for _, container in self.workloads[:1])


def find_controllers(kube: ObjectClient, part: Upstream) -> Controllers:
    """Find the workloads that run the controller of a dependency, such as Argo Events. The local platform has none."""
    if kube.where.platform is not None:
        return Controllers()
    listed, namespaces = _workloads(kube, part)

    def rank(pair: tuple[Object, Object]) -> tuple[bool, int]:
        workload, container = pair
        watched = watched_namespaces(container, Meta(workload).namespace)
        ignores_us = bool(watched) and kube.namespace not in watched
        return ignores_us, -_ready(workload)

    return Controllers(sorted(_controllers(part, listed), key=rank), namespaces)


def check(kube: ObjectClient, part: Upstream, found: Controllers) -> Finding:
    """Check that a dependency's controller is running, has a supported version, and watches the namespace."""
    name = f"{part.check_prefix}-controller"
    if kube.where.platform is not None:
        return Finding(name, OK, f"{part.name}: provided by the local platform (`tiphys status`)")
    if not found.workloads:
        location = (
            f"in {', '.join(found.namespaces)}; you cannot list other namespaces"
            if found.namespaces
            else "in any namespace"
        )
        fix = (
            f"searched for a Deployment or StatefulSet with the image {' or '.join(part.images)},",
            f"or with the label {_LABEL}part-of={part.part_of}",
            "ignore this if it runs outside your view of the cluster; otherwise install it:",
            *part.install_commands,
        )
        return Finding(name, WARNING, f"{part.name}: no controller found {location}", fix)
    workload, container = found.workloads[0]
    meta = workload["metadata"]
    location = f"{part.name} {container['image'].rpartition('/')[2]} in {meta['namespace']}"
    if not _ready(workload):
        command = f"kubectl -n {meta['namespace']} describe {workload['kind'].lower()} {meta['name']}"
        return Finding(name, ERROR, f"{location}: none of its pods is ready", (f"for details: {command}",))
    if (watched := watched_namespaces(container, meta["namespace"])) and kube.namespace not in watched:
        text = f"{location} watches only namespace {', '.join(sorted(watched))}, not {kube.namespace}"
        return Finding(
            name, ERROR, text, ("configure it to watch all namespaces, or install into a watched namespace with -n",)
        )
    if found.is_stand_in:
        return Finding(name, OK, f"{location}: the stand-in, for tests and trials only")
    installed = upstream.parsed(container["image"])
    if installed and installed < part.oldest[: len(installed)]:
        oldest = ".".join(map(str, part.oldest))
        consequence = (f"with that version, {part.lacked}",) if part.lacked else ()
        fix = (*consequence, f"upgrade it to {part.version}:", *part.install_commands)
        return Finding(name, ERROR, f"{location} is older than {oldest}", fix)
    # A tag such as `latest` or `v3.7` does not show which patch release is running.
    if installed and len(installed) == 3:
        problems = [problem for problem in part.problems if problem.first <= installed < problem.fixed]
        if problems:
            fixed = ".".join(map(str, max(problem.fixed for problem in problems)))
            effects = "; ".join(problem.effect for problem in problems)
            level = ERROR if any(problem.is_fatal for problem in problems) else WARNING
            return Finding(name, level, f"{location}: {effects}", (f"upgrade it to {fixed} or later",))
    return Finding(name, OK, location + _untested(part, installed))


def _untested(part: Upstream, installed: upstream.Version | None) -> str:
    tested = upstream.parsed(part.version) or ()
    is_newer = installed is not None and installed[:2] > tested[:2]
    return f"; series after {part.version} are untested" if is_newer else ""


def _workloads(kube: ObjectClient, part: Upstream) -> tuple[list[Object], list[str]]:
    """Return all Deployments and StatefulSets, and the namespaces searched (empty if the search was cluster-wide)."""
    listed: list[Object] = []
    namespaces: set[str] = set()
    for plural, kind in zip(KINDS, ("Deployment", "StatefulSet"), strict=True):
        try:
            items = kube.call("GET", f"/apis/apps/v1/{plural}").get("items") or []
        except Forbidden:
            items = []
            for namespace in sorted({part.namespace, kube.namespace}):
                with contextlib.suppress(Forbidden, NotFound):
                    items += kube.call("GET", f"/apis/apps/v1/namespaces/{namespace}/{plural}").get("items") or []
                namespaces.add(namespace)
        listed += [{**item, "kind": kind} for item in items]
    return listed, sorted(namespaces)


def _controllers(part: Upstream, listed: list[Object]) -> Iterator[tuple[Object, Object]]:
    """Yield each workload that runs a dependency's controller, with the controller's container."""
    for workload in listed:
        pod = workload["spec"]["template"]
        labels = {**Meta(pod).labels, **Meta(workload).labels}
        if _MANAGED_LABELS & set(labels):
            continue
        containers = pod["spec"]["containers"]
        if matching := [container for container in containers if is_controller(part, container)]:
            yield workload, matching[0]
        elif _is_labelled(part, labels, name_of(workload)):
            yield workload, containers[0]


def is_controller(part: Upstream, container: Object) -> bool:
    """Return whether a container runs a dependency's controller, based on its image name and arguments."""
    image, arguments = _image(container), container.get("args") or []
    if part is upstream.MYSQL and image == STAND_IN:
        return "operator" in arguments
    if part is upstream.EVENTS and arguments:
        return image in part.images and "controller" in arguments
    return image in part.images


def _is_labelled(part: Upstream, labels: dict[str, str], name: str) -> bool:
    """Return whether a workload's labels identify it as the controller.

    This finds a controller even if a registry mirror has renamed its image.
    """
    if part.part_of not in (labels.get(f"{_LABEL}part-of"), labels.get(f"{_LABEL}name")):
        return False
    # Argo Server has the same `part-of` label as the controller, so check the `component` label too.
    return "controller" in labels.get(f"{_LABEL}component", name) or (part is upstream.MYSQL and name == part.part_of)


def _image(container: Object) -> str:
    return str(container["image"]).partition("@")[0].rpartition("/")[2].partition(":")[0]


def _ready(workload: Object) -> int:
    return int((workload.get("status") or {}).get("readyReplicas") or 0)


def watched_namespaces(container: Object, own: str) -> set[str]:
    """Return the namespaces that a controller watches, or an empty set if it watches all of them."""
    variables = {each["name"]: each.get("value") or "" for each in container.get("env") or []}
    listed = variables.get("OPERATOR_NAMESPACES", "")  # See watched_namespaces.py of the MySQL operator.
    # The kubelet expands a reference to another variable, so its value is unknown here.
    if listed and "$(" not in listed:
        return {name.strip() for name in listed.split(",")} - {""}
    arguments = [*(container.get("command") or []), *(container.get("args") or [])]
    for index, argument in enumerate(arguments):
        option, _, value = argument.partition("=")
        if option in ("--managed-namespace", "--namespaces"):
            value = value or (arguments[index + 1] if index + 1 < len(arguments) else "")
            return {name for name in value.split(",") if name} or {own}
    return {own} if "--namespaced" in arguments else set()
