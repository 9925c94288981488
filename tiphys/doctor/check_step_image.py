"""Checks that a pod can start from the step image, and that the image version matches the templates."""

import secrets
from contextlib import suppress
from dataclasses import dataclass, field
from importlib.metadata import version

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.labels import CHECK_LABEL
from steps.core.errors import StepError
from steps.core.polling import poll
from steps.core.template_version import VARIABLE
from tiphys.clients.objects import ObjectClient, temporary_pod
from tiphys.doctor.findings import ERROR, OK, WARNING, Finding
from tiphys.install import existing, images, upstream
from workflows.building import sizes

CHECK = "step-image"
SECONDS = 120
"""Time allowed for scheduling the pod and pulling the image."""
_PLACEMENT = {
    "nodeSelector": "nodeSelector",
    "securityContext": "securityContext",
    "podPriorityClassName": "priorityClassName",
}
"""Maps the fields of a WorkflowTemplate to those of a pod."""
_ACCOUNT = "tiphys-runbooks"
_PROGRAM = (
    "import pathlib, importlib.metadata as m, steps.cli; "
    "pathlib.Path('/dev/termination-log').write_text(m.version('tiphys'))"
)
_CANNOT_PULL = ("ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull")
"""Container waiting reasons that mean the image cannot be pulled.

ErrImagePull is reported before ImagePullBackOff and has the more useful message.
"""


@dataclass(frozen=True)
class StepImage:
    """The image that the steps run, with the settings that their pods need in order to start."""

    name: str
    version: str
    pull_secrets: tuple[str, ...] = ()
    tolerations: list[Object] = field(default_factory=list)
    placement: Object = field(default_factory=dict)
    """The templates' `nodeSelector`, `securityContext` and priority class, if they have them."""
    resources: Object = field(default_factory=dict)
    metadata: Object = field(default_factory=dict)


def of(objects: list[Object]) -> StepImage | None:
    """Return the step image of the WorkflowTemplate `reap-once` or `backup`, or None if neither is in `objects`."""
    for manifest in objects:
        if manifest["kind"] != "WorkflowTemplate" or name_of(manifest) not in ("backup", "reap-once"):
            continue
        for template in manifest["spec"].get("templates") or []:
            if container := template.get("container"):
                variables = {variable["name"]: variable.get("value") for variable in container.get("env") or []}
                return StepImage(
                    container["image"],
                    variables.get(VARIABLE) or "0.1.0",
                    tuple(sorted(images.pull_secrets(objects))),
                    manifest["spec"].get("tolerations") or [],
                    {_PLACEMENT[key]: value for key, value in manifest["spec"].items() if key in _PLACEMENT},
                    container.get("resources") or {},
                    manifest["spec"].get("podMetadata") or {},
                )
    return None


def check(kube: ObjectClient, image: StepImage, seconds: float = SECONDS) -> Finding:
    """Run a temporary pod that reports the Tiphys version of the step image."""
    if kube.where.platform is not None:
        return Finding(CHECK, OK, "not needed on the local platform")
    with suppress(Forbidden):
        if not kube.call("GET", "/api/v1/nodes", query={"limit": "1"}).get("items"):
            return Finding(CHECK, WARNING, f"{image.name} was not checked, because the cluster has no nodes")
    pod = probe_pod(image, seconds, has_account=existing.find(kube, "v1", "ServiceAccount", _ACCOUNT) is not None)
    try:
        with temporary_pod(kube, pod):
            return _watch(kube, pod, image, seconds)
    except StepError as error:
        return Finding(CHECK, WARNING, f"{image.name} could not be checked: {error}")


def unnamed(kube: ObjectClient, placeholder: StepImage) -> Finding:
    return Finding(CHECK, WARNING, "not checked, because --step-image was not given", _fix(kube, placeholder))


def probe_pod(image: StepImage, seconds: float, *, has_account: bool) -> Object:
    """Return a pod that meets the restricted Pod Security Standard and has no API token."""
    container = {
        "name": "main",
        "image": image.name,
        "command": ["python", "-c", _PROGRAM],
        "terminationMessagePolicy": "FallbackToLogsOnError",
        # Set both requests and limits, because a ResourceQuota may require them.
        "resources": image.resources or sizes.STEP.model_dump(exclude_none=True),
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        },
    }
    spec = {
        "restartPolicy": "Never",
        "activeDeadlineSeconds": int(seconds) + 30,
        "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": False,
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": 65532,
            "runAsGroup": 65532,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "imagePullSecrets": [{"name": name} for name in image.pull_secrets],
        "tolerations": image.tolerations,
        "containers": [container],
        **image.placement,
    }
    if has_account:
        spec["serviceAccountName"] = _ACCOUNT
    labels = image.metadata.get("labels", {}) | {CHECK_LABEL: CHECK}
    metadata = image.metadata | {"name": f"tiphys-image-check-{secrets.token_hex(3)}", "labels": labels}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def _watch(kube: ObjectClient, pod: Object, image: StepImage, seconds: float) -> Finding:
    pull_error = ""
    reason = "it was not scheduled"
    for _ in poll(seconds, interval=0.5):
        live = kube.find_object(pod)
        if live is None:
            return Finding(CHECK, WARNING, f"{image.name} was not checked, because its pod was deleted")
        status = live.get("status") or {}
        states = [item.get("state") or {} for item in status.get("containerStatuses") or [] if item["name"] == "main"]
        state = states[0] if states else {}
        if "terminated" in state:
            return _judge(kube, image, state["terminated"])
        waiting = state.get("waiting") or {}
        if waiting.get("reason") == "ErrImagePull":
            pull_error = waiting.get("message") or waiting["reason"]
        if waiting.get("reason") in _CANNOT_PULL:
            pull_error = pull_error or waiting.get("message") or waiting["reason"]
            break
        unmet = [item.get("message") for item in status.get("conditions") or [] if item["status"] != "True"]
        reason = waiting.get("message") or waiting.get("reason") or next(filter(None, unmet), reason)
    if pull_error:
        return Finding(CHECK, ERROR, f"{image.name} cannot be pulled: {pull_error}", _fix(kube, image))
    return Finding(CHECK, WARNING, f"a pod with {image.name} did not finish within {seconds:.0f} s: {reason}")


def _judge(kube: ObjectClient, image: StepImage, terminated: Object) -> Finding:
    message = str(terminated.get("message") or "").strip()
    found = upstream.parsed(message)
    if terminated.get("exitCode") != 0 or found is None:
        detail = message.rpartition("\n")[2] or f"exit code {terminated.get('exitCode')}"
        return Finding(CHECK, ERROR, f"{image.name} does not run the steps: {detail}", _fix(kube, image))
    expected = upstream.parsed(image.version) or found
    if found == expected:
        return Finding(CHECK, OK, f"{image.name} starts, and contains Tiphys {message}")
    text = f"{image.name} contains Tiphys {message}, but the templates are from {image.version}"
    return Finding(CHECK, ERROR if found < expected else WARNING, text, _fix(kube, image))


def _platforms(kube: ObjectClient, image: StepImage) -> str:
    """Return the platforms of the steps' nodes. Without them, Docker builds for the processor that it runs on."""
    labels = ",".join(f"{key}={value}" for key, value in image.placement.get("nodeSelector", {}).items())
    architectures = {Meta(node).labels.get("kubernetes.io/arch") for node in kube.readable("v1", "Node", labels=labels)}
    # The administrator of a namespace may not list nodes.
    known = sorted(filter(None, architectures)) or ["amd64"]
    return ",".join(f"linux/{architecture}" for architecture in known)


def _fix(kube: ObjectClient, image: StepImage) -> tuple[str, ...]:
    tag = version("tiphys")
    repository = images.repository_of(image.name).replace(images.STEP, "REGISTRY/tiphys-step")
    return (
        "to build the image in a checkout of this version, run:",
        f"docker build --platform {_platforms(kube, image)} -f images/step/Dockerfile -t {repository}:{tag} .",
        f"docker push {repository}:{tag}",
        f"then install with --step-image {repository}, and with --pull-secret NAME if the registry is private",
    )
