"""Builds the objects that an install applies, from this version's manifests and the selected overlays."""

import copy
import json
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from importlib.metadata import version
from pathlib import Path

import tiphys
from eventsources.scopes import AUTO_SCOPES, DEFAULT_SCOPES, separate_tokens
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from tiphys.clients.objects import ObjectClient
from tiphys.errors import ToolError
from tiphys.install import applyset, artifacts, images, instance, kustomize, parts, pod_values
from tiphys.install.delegation import objects as delegation
from tiphys.install.order import sort_key
from tiphys.install.rejections import separate_rejections
from tiphys.install.shared_bus import move_to_shared_bus
from tiphys.install.stagger import stagger

SIZES = ("single-node", "production")
"""The sizing overlays. An installation uses exactly one of them."""
DEFAULT = ("single-node",)
EXAMPLE_HOST = "tiphys.example.com"
EXAMPLE_RANGE = "192.0.2.0/24"
"""Placeholder in the overlays' Ingress, replaced by --allow (RFC 5737 reserves these addresses for examples)."""
TLS = "webhook-tls"
"""The TLS overlay, which is applied last because it patches objects from other overlays."""
GITHUB = "github"
"""Name of the GitHub overlay, EventSource and Sensor."""
EXAMPLE_REPOSITORY = "your-organization/your-repository"
_RANGES = (
    "nginx.ingress.kubernetes.io/whitelist-source-range",
    "alb.ingress.kubernetes.io/inbound-cidrs",
)


_TO_TLS = {
    "nginx": {"nginx.ingress.kubernetes.io/backend-protocol": "HTTPS"},
    "alb": {
        "alb.ingress.kubernetes.io/backend-protocol": "HTTPS",
        "alb.ingress.kubernetes.io/healthcheck-protocol": "HTTPS",
    },
}
"""Annotations that make an Ingress connect to the webhook pods over TLS, by ingress class."""
_REPOSITORY = re.compile(r"[A-Za-z0-9][A-Za-z0-9-]*/[A-Za-z0-9._-]+")


@dataclass(frozen=True)
class InstallOptions:
    """Installation options, which are saved in the cluster and reused by later installs.

    Attributes:
        host: Host name of the Ingress, or "".
        allow: Address ranges that may access the Ingress.
        repository: GitHub OWNER/REPOSITORY that may start runbooks, or "".
        s3_port: Port of the S3 server, which network policies must allow. 0 if unknown.
        step_image: Repository of the step image, or "" to leave the placeholder.
        pull_secret: Name of the image pull Secret, or "".
        instance_id: Instance ID of the Argo Workflows controller, or "".
        events_namespace: Namespace of the shared event bus, or "".
        suffixed: Whether the names of cluster-scoped objects end with the namespace.
        own_repository: Whether to store reports in the tiphys-artifacts repository instead of the namespace default.
        own_bus: Whether to include the EventBus. If not, an existing EventBus is used.
        own_namespace: Whether to include the Namespace.
        values: The values for pods as JSON (:mod:`tiphys.install.pod_values`), or "".
        repository_missing: Whether the tiphys-artifacts repository neither exists nor is created by this install.
        volume: The backup volume, with the keys of the chart's value `backupVolume`.
        delegation: Whether to include the admission policy and the delegates' Roles, or None to keep the saved option.
        token_scopes: The scopes that have their own token, unless `values` lists them.

    `node_permissions`, `suffixed`, `repository_missing`, `token_scopes` and the `own_*` flags are not saved. Each
    install derives them from the cluster.
    """

    overlays: tuple[str, ...] = DEFAULT
    host: str = ""
    allow: tuple[str, ...] = ()
    repository: str = ""
    s3_port: int = 0
    step_image: str = ""
    pull_secret: str = ""
    instance_id: str = ""
    events: bool = True
    node_permissions: bool = True
    events_namespace: str = ""
    suffixed: bool = False
    own_repository: bool = False
    own_bus: bool = True
    own_namespace: bool = True
    values: str = ""
    repository_missing: bool = False
    volume: dict[str, str] = field(default_factory=dict, hash=False)
    delegation: bool | None = None
    token_scopes: tuple[str, ...] = DEFAULT_SCOPES

    def remembered(self) -> dict[str, str]:
        """Serialize the options as ConfigMap data, so that a later install can reuse them."""
        values = {"overlays": ",".join(self.overlays), "host": self.host, "allow": ",".join(self.allow)}
        optional = {
            "repository": self.repository,
            "step-image": self.step_image,
            "pull-secret": self.pull_secret,
            "instance-id": self.instance_id,
            "events": "" if self.events else "off",
            "events-namespace": self.events_namespace,
            "values": "" if self.values == "{}" else self.values,
            "backup-volume": json.dumps(self.volume, sort_keys=True) if self.volume else "",
            "delegation": "on" if self.delegation else "",
        }
        return values | {key: value for key, value in optional.items() if value}

    @classmethod
    def recall(cls, data: dict[str, str]) -> InstallOptions:
        """Return the options that an earlier install saved in `data`."""

        def split(key: str) -> tuple[str, ...]:
            return tuple(item for item in data.get(key, "").split(",") if item)

        overlays = split("overlays") if "overlays" in data else DEFAULT
        return cls(
            overlays,
            data.get("host", ""),
            split("allow"),
            data.get("repository", ""),
            step_image=data.get("step-image", ""),
            pull_secret=data.get("pull-secret", ""),
            instance_id=data.get("instance-id", ""),
            events=data.get("events") != "off",
            events_namespace=data.get("events-namespace", ""),
            values=data.get("values", ""),
            volume=json.loads(data.get("backup-volume", "{}")),
            delegation=True if data.get("delegation") == "on" else None,
        )


@dataclass(frozen=True)
class Pack:
    """The objects of an installation in apply order, starting with the Namespace if it is included."""

    version: str
    namespace: str
    objects: list[Object] = field(repr=False)


def folder() -> Path:
    """Return the manifests folder of the checkout, or else the copy in the installed package.

    Raises:
        ToolError: Neither exists.
    """
    package = Path(tiphys.__file__).parent
    for candidate in (package.parent / "manifests", package / "manifests"):
        if (candidate / "base" / kustomize.KUSTOMIZATION).is_file():
            return candidate
    raise ToolError(f"this installation of Tiphys has no manifests in {package}; reinstall it from a release")


def overlays() -> list[str]:
    return sorted(path.parent.name for path in (folder() / "overlays").glob(f"*/{kustomize.KUSTOMIZATION}"))


def load(options: InstallOptions, namespace: str) -> Pack:  # noqa: C901
    """Build the objects for an installation in `namespace`.

    Raises:
        ToolError: An overlay is unknown, two overlays conflict, or a required option is missing.
    """
    _check_overlays(options.overlays)
    images.check(options.step_image, options.pull_secret)
    names = sorted(options.overlays, key=lambda name: (name not in SIZES, name == TLS))
    components = [folder() / "overlays" / name / "component" for name in names]
    try:
        objects = kustomize.build_layers([folder() / "base", *components], namespace)
        objects += kustomize.in_namespace(kustomize.read(folder() / "namespace.yaml"), namespace)
        objects += kustomize.in_namespace(node_objects(), namespace)
    except kustomize.KustomizeError as error:
        raise ToolError(str(error)) from error
    objects = [manifest for manifest in objects if _is_selected(manifest, options)]
    objects += _gateway(options, namespace) if options.volume else []
    has_tls = any(certificates(manifest) for manifest in objects)
    for manifest in objects:
        if manifest["kind"] == "Ingress":
            _set_address(manifest, options)
            if has_tls:
                manifest["metadata"]["annotations"] |= _TO_TLS[manifest["spec"]["ingressClassName"]]
        if manifest["kind"] in ("EventSource", "Sensor") and name_of(manifest).partition("-")[0] == GITHUB:
            _set_repository(manifest, options.repository)
        if manifest["kind"] == "NetworkPolicy" and options.s3_port:
            _open_port(manifest, options.s3_port)
    values = json.loads(options.values or "{}")
    if options.values:
        pod_values.apply(objects, values)
    scopes = values.get("tokenScopes", AUTO_SCOPES)
    separate_tokens(objects, options.token_scopes if scopes == AUTO_SCOPES else scopes)
    objects = images.adapt(objects, options.step_image, options.pull_secret)
    objects = instance.assign(objects, options.instance_id)
    objects = stagger(objects, namespace)
    if options.suffixed:
        objects = [parts.with_suffix(manifest, namespace) for manifest in objects]
    if options.own_repository:
        objects = artifacts.use_own_repository(objects)
        if options.repository_missing:
            artifacts.run_undo_without_s3(objects)
    if options.events and options.events_namespace:
        objects = move_to_shared_bus(objects, namespace, options.events_namespace)
    elif not options.own_bus:
        objects = separate_rejections(objects)
    if options.delegation:
        for manifest in objects:
            delegation.adapt(manifest)
        objects += delegation.build(objects, namespace, options.instance_id)
    pod_values.add_common_labels(objects, options.values)
    return Pack(version("tiphys"), namespace, sorted(objects, key=sort_key))


def node_objects() -> list[Object]:
    """Return the ClusterRoles and bindings of the node permissions, which the base does not contain."""
    return kustomize.read(folder() / "node-permissions" / "roles.yaml")


def activation_objects() -> list[Object]:
    """Return the hook for Helm and Argo CD, which the base does not contain."""
    return kustomize.read(folder() / parts.ACTIVATION / "hook.yaml")


def gateway_objects() -> list[Object]:
    """Return the backup volume's claim and the objects that serve it."""
    return kustomize.read(folder() / parts.VOLUME / "gateway.yaml")


def _gateway(options: InstallOptions, namespace: str) -> list[Object]:
    claim, account, service, deployment, policy = kustomize.in_namespace(gateway_objects(), namespace)
    pod, volume = deployment["spec"]["template"]["spec"], options.volume
    pod["containers"][0]["image"] = volume.get("image", pod["containers"][0]["image"])
    pod["volumes"][0]["persistentVolumeClaim"]["claimName"] = volume.get("existingClaim", name_of(claim))
    claim["spec"]["resources"]["requests"]["storage"] = volume.get("size")
    policies = [policy] if {"network-policies", "production"} & set(options.overlays) else []
    return [*([claim] if "size" in volume else []), account, service, deployment, *policies]


def _is_selected(manifest: Object, options: InstallOptions) -> bool:
    # If the installation uses an existing event bus, omit the Tiphys EventBus.
    # Also omit the NetworkPolicy and PodDisruptionBudget `tiphys-eventbus`, which would select the existing bus's pods.
    if not options.own_bus and (manifest["kind"] == "EventBus" or name_of(manifest) == "tiphys-eventbus"):
        return False
    optional = {
        parts.EVENTS: options.events,
        parts.NODES: options.node_permissions,
        parts.NAMESPACE: options.own_namespace,
    }
    return optional.get(parts.part_of(manifest), True)


def certificates(obj: Object) -> set[str]:
    """Return the names of the TLS Secrets that an EventSource's endpoints use."""
    if obj["kind"] != "EventSource":
        return set()
    spec = obj["spec"]
    endpoints = [*spec.get("webhook", {}).values(), *(hook["webhook"] for hook in spec.get("github", {}).values())]
    return {webhook["serverCertSecret"]["name"] for webhook in endpoints if "serverCertSecret" in webhook}


def load_saved_options(kube: ObjectClient) -> InstallOptions:
    """Return the saved installation options, or the defaults on a first install."""
    live = kube.find_object(applyset.parent(kube.namespace, (), {}))
    return InstallOptions.recall((live or {}).get("data") or {})


def _check_overlays(names: Sequence[str]) -> None:
    known = overlays()
    if unknown := [name for name in names if name not in known]:
        raise ToolError(f"there is no overlay {', '.join(unknown)}; choose from: {', '.join(known)}")
    if all(size in names for size in SIZES):
        raise ToolError(f"{' and '.join(SIZES)} cannot be combined: choose one")


def _set_address(ingress: Object, options: InstallOptions) -> None:
    """Replace the placeholder host and address ranges in an Ingress.

    Raises:
        ToolError: --host or --allow is missing.
    """
    annotations = Meta(ingress).annotations
    if not options.host or not options.allow:
        raise ToolError(
            "an ingress overlay needs the webhook's host name and the addresses that may call it: --host "
            "tiphys.your-company.com --allow 203.0.113.0/24 (--allow 0.0.0.0/0 allows any address)"
        )
    for name in _RANGES:
        if name in annotations:
            annotations[name] = ",".join(options.allow)
    spec = json.loads(json.dumps(ingress["spec"]).replace(EXAMPLE_HOST, options.host))
    ingress["spec"] = spec


def _set_repository(resource: Object, repository: str) -> None:
    """Replace the placeholder repository in the GitHub EventSource or Sensor.

    Raises:
        ToolError: The repository is missing, or is not in the form OWNER/NAME.
    """
    if not _REPOSITORY.fullmatch(repository):
        refused = f", not {repository!r}" if repository else ""
        raise ToolError(
            f"the overlay {GITHUB} needs the repository that may start runbooks: --github OWNER/NAME{refused}"
        )
    text = json.dumps(resource["spec"])
    for example, value in zip(
        (EXAMPLE_REPOSITORY, *EXAMPLE_REPOSITORY.split("/")), (repository, *repository.split("/")), strict=True
    ):
        text = text.replace(f'"{example}"', f'"{value}"')
    resource["spec"] = json.loads(text)


def _open_port(policy: Object, port: int) -> None:
    """Add `port` to each egress rule that allows port 9000, the default S3 port in the manifests."""
    for rule in policy["spec"].get("egress", []):
        ports = rule.get("ports", [])
        if {"port": 9000, "protocol": "TCP"} in ports and not any(entry["port"] == port for entry in ports):
            rule["ports"] = [*copy.deepcopy(ports), {"port": port, "protocol": "TCP"}]
