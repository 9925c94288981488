"""Computes the changes that an install would make, using server-side dry runs."""

import json
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.s3.settings import CONFIG_MAP as SETTINGS
from steps.core.errors import StepError
from tiphys.clients.objects import MANAGER, ObjectClient, display_name
from tiphys.install import applyset, node_permissions, ownership

CREATE, CHANGE, KEEP, DELETE = "created", "changed", "unchanged", "removed"
THREADS = 8


@dataclass(frozen=True)
class Change:
    """The planned change to one object.

    Attributes:
        action: `CREATE`, `CHANGE`, `KEEP` or `DELETE`.
        wanted: The object to apply, or for a deletion, the existing object.
        before: The existing object, or None.
        after: The result of a server-side dry run, or `wanted` if the namespace does not exist yet.
        conflicts: Fields that another field manager has set to a value other than the one in `wanted`.
        left: Values from other field managers that the install leaves unchanged.
    """

    action: str
    wanted: Object
    before: Object | None
    after: Object
    conflicts: tuple[str, ...] = ()
    left: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return display_name(self.wanted)


@dataclass(frozen=True)
class Plan:
    """The changes that an install would make.

    Attributes:
        changes: The changes, in the order in which they are applied.
        parent: The existing ApplySet parent, or None before the first install.
        retained: Objects that are no longer needed, but stay because others use them.
    """

    changes: list[Change] = field(default_factory=list)
    parent: Object | None = None
    retained: list[Object] = field(default_factory=list)

    def by(self, action: str) -> list[Change]:
        return [change for change in self.changes if change.action == action]

    @property
    def conflicts(self) -> list[str]:
        """Return a description of each field that conflicts with another field manager."""
        return [f"{change.name}: {text}" for change in self.changes for text in change.conflicts]

    @property
    def is_empty(self) -> bool:
        return len(self.by(KEEP)) == len(self.changes)


def make_plan(
    kube: ObjectClient,
    objects: list[Object],
    *,
    force: bool,
    report: Callable[[int, int], None],
    leave_nodes: bool = False,
) -> Plan:
    """Return a plan that applies `objects` and deletes any installed object that is not in `objects`.

    Args:
        objects: The objects to install, in apply order.
        force: Whether to overwrite fields that other managers own.
        report: Progress callback, called with the number of finished objects and the total.
        leave_nodes: Whether to keep node permissions that are not among `objects`.

    Raises:
        StepError: An existing object is not part of this installation, or the API server rejects an object.
    """
    desired = [applyset.member(manifest, kube.namespace) for manifest in objects]
    changes = compare(kube, desired, force=force, report=report)
    parent = kube.find_object(applyset.parent(kube.namespace, (), {}))
    obsolete = stale(kube, parent, desired, leave_nodes=leave_nodes)
    retained = [change.wanted for change in obsolete if ownership.is_shared_bus(kube, change.wanted)]
    return Plan([*changes, *(change for change in obsolete if change.wanted not in retained)], parent, retained)


def compare(
    kube: ObjectClient, desired: list[Object], *, force: bool, report: Callable[[int, int], None]
) -> list[Change]:
    """Return the change that applying each object would make.

    Raises:
        StepError: An existing object is not part of this installation, or the API server rejects an object.
    """
    namespace_exists = has_namespace(kube)

    def plan_one(manifest: Object) -> Change | str:
        is_elsewhere = manifest["metadata"].get("namespace", kube.namespace) != kube.namespace
        try:
            return _plan_change(kube, manifest, namespace_exists or is_elsewhere, force)
        except ownership.NotOurs as error:
            return str(error)

    results = []
    with ThreadPoolExecutor(THREADS) as pool:
        for result in pool.map(plan_one, desired):
            results.append(result)
            report(len(results), len(desired))
    if refusals := [result for result in results if isinstance(result, str)]:
        raise ownership.NotOurs(
            "nothing was installed, because Tiphys needs the names of these objects:\n"
            + "".join(f"  {refusal}\n" for refusal in refusals)
            + "Rename or delete them. --force-conflicts does not overwrite them."
        )
    return [result for result in results if isinstance(result, Change)]


def has_namespace(kube: ObjectClient) -> bool:
    """Return whether the namespace exists. It is assumed to exist if the user may not read it."""
    try:
        return (
            kube.find_object({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": kube.namespace}})
            is not None
        )
    except Forbidden:
        return True


def stale(
    kube: ObjectClient, parent: Object | None, desired: Iterable[Object], *, leave_nodes: bool = False
) -> list[Change]:
    """Return a deletion for each installed object that is not in `desired`."""

    def identity(manifest: Object) -> tuple[str, ...]:
        meta = manifest["metadata"]
        return (*applyset.group_kind(manifest), meta.get("namespace") or kube.namespace, meta["name"])

    names = set(map(identity, desired))
    # The ApplySet parent does not list the kinds that `--only-node-permissions` creates.
    # Unless `leave_nodes` is set, search for ClusterRoles and their bindings even if the ApplySet parent omits them.
    kinds = applyset.kinds_of(parent) - node_permissions.KINDS - {("", "Namespace")}
    if not leave_nodes:
        kinds |= node_permissions.KINDS
    return [
        Change(DELETE, manifest, manifest, {})
        for manifest in members(kube, kinds, applyset.namespaces_of(parent))
        # Never prune Secrets or user-supplied settings. They are in use although the manifests do not contain them.
        if manifest["kind"] != "Secret"
        and not Meta(manifest).annotations.get(GIVEN)
        and identity(manifest) not in names
    ]


GIVEN = "tiphys.dev/given"
"""Annotation that marks an object with user-supplied values. Upgrades keep such objects, and uninstalls delete them."""


def members(kube: ObjectClient, kinds: Iterable[applyset.GroupKind], namespaces: Iterable[str] = ()) -> list[Object]:
    """Return the installed objects of the given kinds in the installation's namespace and in `namespaces`."""
    installed = []
    versions = kube.preferred()
    selector = f"{applyset.PART_OF}={applyset.set_id(kube.namespace)}"
    others = sorted(namespaces)
    for group, kind in sorted(set(kinds) - {("", "PersistentVolumeClaim")}):  # Backups must never be deleted.
        resources = [item for item in kube.resources_of(versions.get(group, "none/v0")) if item.kind == kind]
        for resource in resources:
            for namespace in (kube.namespace, *(others if resource.namespaced else ())):
                try:
                    listed = kube.objects_of(resource, selector, namespace)
                except NotFound:
                    continue
                except Forbidden:
                    # A user may have only limited access to the shared event bus's namespace.
                    # In the bus's namespace, require permission to list only EventSources and Sensors.
                    if namespace == kube.namespace or kind in ("EventSource", "Sensor"):
                        raise
                    continue
                installed += [item for item in listed if applyset.is_member(item, kube.namespace)]
    return installed


def _plan_change(kube: ObjectClient, desired: Object, namespace_exists: bool, force: bool) -> Change:
    # If the namespace does not exist yet, plan to create each namespaced object without a dry run, which would fail.
    in_namespace = kube.resource(desired["apiVersion"], desired["kind"]).namespaced
    live = kube.find_object(desired) if namespace_exists or not in_namespace else None
    if live is not None:
        ownership.check(live, kube.namespace)
        if desired["kind"] == "Namespace" and not applyset.owner(live):
            # Tiphys did not create this namespace, so do not add it to the ApplySet.
            return Change(KEEP, desired, live, live)
    elif in_namespace and not namespace_exists:
        return Change(CREATE, desired, None, desired)
    desired, kill_switch = _with_kill_switch(desired, live)
    desired, foreign_values = without_foreign_values(desired, live)
    foreign_values += kill_switch
    conflicts: tuple[str, ...] = ()
    try:
        after = kube.apply(desired, force=force, dry_run=True)
    except Conflict as error:
        conflicts = tuple(f"{cause['field']}: {cause['message']}" for cause in error.causes) or (str(error),)
        # Repeat the dry run with `force`, so that the diff can show the result of overwriting the conflicting fields.
        # Do not catch errors from the forced dry run, because they cannot be field conflicts.
        after = kube.apply(desired, force=True, dry_run=True)
    except StepError as error:
        error.opening = f"{display_name(desired)}: "
        raise
    if live is None:
        return Change(CREATE, desired, None, after)
    is_same = _comparable(live) == _comparable(after)
    return Change(KEEP if is_same and not conflicts else CHANGE, desired, live, after, conflicts, foreign_values)


def _with_kill_switch(desired: Object, live: Object | None) -> tuple[Object, tuple[str, ...]]:
    """Copy the kill switch (the `drills` key) from the live settings ConfigMap, unless drills are enabled.

    Earlier versions of Tiphys applied this key. If Tiphys is still its only field manager, applying the ConfigMap
    without the key would delete it and so enable drills again.

    Return the updated ConfigMap and a description of the copied value.
    """
    if live is None or (desired["kind"], name_of(desired)) != ("ConfigMap", SETTINGS):
        return desired, ()
    value = (live.get("data") or {}).get("drills", "on")
    if value == "on":
        return desired, ()
    return {**desired, "data": {**(desired.get("data") or {}), "drills": value}}, (f"drills: {value!r}",)


def _comparable(manifest: Object) -> str:
    """Serialize an object for comparison, without its status, versions and timestamps."""
    kept = {key: value for key, value in manifest.items() if key != "status"}
    meta = {key: value for key, value in manifest["metadata"].items() if key not in ("resourceVersion", "generation")}
    meta["managedFields"] = [
        {key: value for key, value in entry.items() if key != "time"}
        for entry in meta.get("managedFields") or []
        if entry.get("manager") == MANAGER
    ]
    return json.dumps({**kept, "metadata": meta}, sort_keys=True)


def without_foreign_values(desired: Object, live: Object | None) -> tuple[Object, tuple[str, ...]]:
    """Return the `desired` ConfigMap without the keys that other field managers own.

    This keeps an upgrade from resetting a user's settings, such as the kill switch for drills. The second return value
    describes each omitted key whose live value differs from the desired one.
    """
    if desired["kind"] != "ConfigMap" or live is None:
        return desired, ()
    live_data, data = live.get("data") or {}, desired.get("data") or {}
    owned = {
        key.removeprefix("f:")
        for entry in live["metadata"].get("managedFields") or []
        if entry.get("manager") != MANAGER
        for key in (entry.get("fieldsV1") or {}).get("f:data") or {}
    }
    foreign = [key for key in data if key in owned and key in live_data]
    if not foreign:
        return desired, ()
    own_data = {key: value for key, value in data.items() if key not in foreign}
    return {**desired, "data": own_data}, tuple(
        f"{key}: {live_data[key]!r}" for key in foreign if live_data[key] != data[key]
    )
