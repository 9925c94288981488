"""Derives the installation options from the command line, the saved options and the state of the namespace."""

from dataclasses import dataclass, replace

from eventsources.scopes import DEFAULT_SCOPES, recorded_scopes
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.s3.settings import SECRET
from tiphys.clients.objects import ObjectClient
from tiphys.errors import ToolError
from tiphys.install import applyset, artifacts, credentials, existing, images, instance, node_permissions, ownership
from tiphys.install.existing import Existing
from tiphys.install.pack import GITHUB, SIZES, TLS, InstallOptions
from tiphys.install.shared_bus import SENSOR_ROLE, check_namespace

NONE = "none"
"""Value of `--events-namespace` that stops using a shared event bus."""


@dataclass(frozen=True)
class Parts:
    """The Tiphys parts that the user requested. A field is None or "" if its command-line option was omitted."""

    events: bool | None = None
    node_permissions: bool | None = None
    events_namespace: str = ""
    kit: bool = False

    def check(self) -> None:
        """Raise ToolError if the options contradict each other."""
        shared = self.events_namespace not in ("", NONE)
        if self.kit and (self.events or self.node_permissions or shared):
            raise ToolError(
                "--kit selects only the team kit, so it cannot be combined with events or node permissions. Omit "
                "--kit, and use --no-events or --no-node-permissions to exclude a part that you do not want"
            )
        if shared and self.events is False:
            raise ToolError("--events-namespace cannot be combined with --no-events; omit one of them")
        if shared:
            check_namespace(self.events_namespace)


@dataclass(frozen=True)
class Selection:
    """The resolved installation options.

    Attributes:
        leaves_nodes: Whether the install leaves the namespace's node permissions unchanged.
    """

    options: InstallOptions
    leaves_nodes: bool


def select(
    kube: ObjectClient, found: Existing, requested: InstallOptions, parts: Parts, s3: credentials.S3 | None
) -> Selection:
    """Return the options for an install. Omitted options keep their current values.

    Raises:
        ToolError: The options contradict each other.
    """
    parts.check()
    saved = InstallOptions.recall((found.parent or {}).get("data") or {})
    if found.parent is None and found.is_installed:
        saved = _with_installed_events(kube, saved)
    saved = replace(saved, step_image=saved.step_image or found.step_repository)
    is_first = not found.is_installed and parts == Parts() and existing.is_first(kube, found.grant)
    events, events_namespace = _events(kube, saved, parts)
    if not events and (needing := _needing_events(requested)):
        raise ToolError(f"{needing} configures the webhook, which needs events; omit that option, or add --events")
    nodes, leaves_nodes = _nodes(kube, found, parts)
    options = replace(
        _merged(requested, saved),
        s3_port=_s3_port(kube, s3),
        events=events,
        events_namespace=events_namespace,
        node_permissions=nodes,
        suffixed=not found.grant.has_plain_names,
        own_repository=_needs_own_repository(kube, found, s3, is_first),
        own_bus=not events or _may_own_bus(kube.within(events_namespace), kube.namespace),
        own_namespace=_may_own_namespace(kube),
        repository_missing=s3 is None and not existing.find(kube, "v1", "ConfigMap", artifacts.CONFIG_MAP),
        token_scopes=_token_scopes(kube, found),
    )
    return Selection(options, leaves_nodes)


def _merged(requested: InstallOptions, saved: InstallOptions) -> InstallOptions:
    overlays = requested.overlays
    if overlays and not set(overlays) & set(SIZES):
        overlays = (*overlays, *(overlay for overlay in saved.overlays if overlay in SIZES))
    overlays = overlays or saved.overlays
    if requested.repository and GITHUB not in overlays:
        overlays = (*overlays, GITHUB)
    return InstallOptions(
        overlays,
        requested.host or saved.host,
        requested.allow or saved.allow,
        requested.repository or saved.repository,
        step_image=requested.step_image or saved.step_image,
        pull_secret="" if requested.pull_secret == images.NONE else requested.pull_secret or saved.pull_secret,
        instance_id=instance.choose(requested.instance_id, saved.instance_id),
        values=requested.values or saved.values,
        volume=requested.volume,
        delegation=saved.delegation if requested.delegation is None else requested.delegation,
    )


def _with_installed_events(kube: ObjectClient, options: InstallOptions) -> InstallOptions:
    """Return `options` updated with the event settings of an existing Helm or Kustomize installation."""
    binding = existing.find(kube, f"{node_permissions.RBAC}/v1", "RoleBinding", "tiphys-events")
    namespaces = {subject.get("namespace", "") for subject in (binding or {}).get("subjects") or []}
    return replace(options, events=binding is not None, events_namespace=max(namespaces - {kube.namespace}, default=""))


def _events(kube: ObjectClient, saved: InstallOptions, parts: Parts) -> tuple[bool, str]:
    """Return whether to install the events part, and the namespace of the shared bus ("" if there is none)."""
    if parts.kit or parts.events is False:
        return False, ""
    if parts.events_namespace == NONE:
        return parts.events or saved.events, ""
    if parts.events_namespace:
        return True, "" if parts.events_namespace == kube.namespace else parts.events_namespace
    return parts.events or saved.events, saved.events_namespace


def _token_scopes(kube: ObjectClient, found: Existing) -> tuple[str, ...]:
    """Return the scopes with their own token. An existing webhook keeps its tokens, because its callers have them."""
    has_webhook = existing.find(kube, f"{node_permissions.RBAC}/v1", "RoleBinding", SENSOR_ROLE) is not None
    return tuple(recorded_scopes(Meta(found.settings or {}).annotations)) if has_webhook else DEFAULT_SCOPES


def _needing_events(requested: InstallOptions) -> str:
    names = [name for name in requested.overlays if name in (GITHUB, TLS) or name.startswith("ingress-")]
    return "--github" if requested.repository else f"--overlay {names[0]}" if names else ""


def _nodes(kube: ObjectClient, found: Existing, parts: Parts) -> tuple[bool, bool]:
    """Return two flags: whether to apply the node permissions, and whether to leave existing ones untouched."""
    if parts.node_permissions:
        return True, False
    if not found.grant.is_visible or not node_permissions.may_manage(kube):
        return False, True
    # Keep existing node permissions even with `--kit`, the option that selects only the required part of Tiphys.
    # Teams pass `--kit` on every upgrade, and an upgrade must not revoke their node permissions.
    return found.grant.exists and parts.node_permissions is None, False


def _needs_own_repository(kube: ObjectClient, found: Existing, s3: credentials.S3 | None, is_first: bool) -> bool:
    """Return whether to store reports in the tiphys-artifacts repository instead of the namespace's default."""
    default = existing.find(kube, "v1", "ConfigMap", credentials.REPOSITORIES)
    if default is not None and applyset.is_member(default, kube.namespace):
        return False
    if existing.uses_own_repository(found.objects):
        return True
    if not (is_first or found.is_installed) or existing.find(kube, "v1", "ConfigMap", artifacts.CONFIG_MAP):
        return True
    return s3 is not None and (default is not None or existing.has_other_workflows(kube))


def _may_own_bus(events: ObjectClient, namespace: str) -> bool:
    if events.namespace != namespace:
        return False
    bus = existing.find(events, ownership.ARGO, "EventBus", "default")
    try:
        if bus is not None:
            ownership.check(bus, namespace)
    except ownership.NotOurs:
        return False
    return True


def _may_own_namespace(kube: ObjectClient) -> bool:
    try:
        live = kube.find_object({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": kube.namespace}})
    except Forbidden:
        return False
    if live is None:
        return True
    if applyset.owner(live) not in ("", applyset.set_id(kube.namespace)):
        return False
    return kube.may("patch", "namespaces")


def _s3_port(kube: ObjectClient, s3: credentials.S3 | None) -> int:
    if s3 is not None:
        return s3.port
    try:
        data = kube.secret(SECRET)
    except NotFound, Forbidden:
        return 0
    return credentials.S3(data.get("bucket", ""), data.get("endpoint", "")).port
