"""Applies an install plan in order, and reports each change."""

import itertools
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict
from steps.clients.kube.metadata import Meta
from steps.core.errors import StepError
from tiphys.clients.objects import ObjectClient, display_name
from tiphys.errors import ToolError
from tiphys.install import applyset, credentials, order, parts, pod_values
from tiphys.install.delegation.probe import wait_until_in_force
from tiphys.install.plan import CREATE, DELETE, KEEP, THREADS, Change, Plan, members

Report = Callable[[str, str], None]
"""Progress callback that receives an action and an object name."""


def execute(kube: ObjectClient, plan: Plan, remembered: dict[str, str], *, force: bool, report: Report) -> bool:
    """Apply a plan, and return whether a new webhook token was created.

    The ApplySet parent is written before its members, and lists the object kinds of both the old and the new
    installation. If the install is interrupted, the next install can therefore still find every object.

    Raises:
        StepError: The API server rejected an object. Earlier changes remain, and the next install continues from there.
    """
    applied = [change for change in plan.changes if change.action != DELETE]
    by_rank = [list(group) for _, group in itertools.groupby(applied, key=lambda change: order.rank_of(change.wanted))]
    first = by_rank.pop(0) if applied and applied[0].wanted["kind"] == "Namespace" else []
    _apply(kube, first, force, report)
    kinds = {applyset.group_kind(change.wanted) for change in applied} | {("", "Secret"), ("", "ConfigMap")}
    kinds |= {applyset.group_kind(item) for item in plan.retained}
    namespaces = {change.wanted["metadata"].get("namespace") or kube.namespace for change in applied}
    old_namespaces = applyset.namespaces_of(plan.parent)
    write_parent(kube, plan.parent, kinds | applyset.kinds_of(plan.parent), remembered, namespaces | old_namespaces)
    is_new = False
    for secret in credentials.generated_secrets([change.wanted for change in applied]):
        pod_values.add_common_labels([secret], remembered.get("values", ""))
        is_new |= _make_secret(kube, secret, report) and "token" in secret["data"]
    # An obsolete policy is deleted before the steps lose their exemption from it.
    withdrawn = [change for change in plan.by(DELETE) if parts.part_of(change.wanted) == parts.DELEGATION]
    _delete(kube, withdrawn, report)
    for group in by_rank:
        if order.needs_policy(group[0].wanted):
            wait_until_in_force(kube)
        _apply(kube, group, force, report)
    _delete(kube, [change for change in plan.by(DELETE) if change not in withdrawn], report)
    # Delete our Secrets from any namespace that the installation no longer uses.
    # A later uninstall would miss leftover Secrets, because it searches only the ApplySet's current namespaces.
    for secret in members(kube, {("", "Secret")}, old_namespaces - namespaces):
        if Meta(secret).namespace != kube.namespace:
            kube.delete_object(secret)
            report(DELETE, display_name(secret))
    write_parent(kube, kube.find_object(applyset.parent(kube.namespace, (), {})), kinds, remembered, namespaces)
    return is_new


def apply_changes(kube: ObjectClient, changes: list[Change], *, force: bool, report: Report) -> None:
    """Apply changes in order, without recording them in the ApplySet parent."""
    for change in changes:
        _apply(kube, [change], force, report)


def _delete(kube: ObjectClient, changes: list[Change], report: Report) -> None:
    for change in sorted(changes, key=lambda change: order.sort_key(change.wanted), reverse=True):
        kube.delete_object(change.wanted)
        report(DELETE, change.name)


def _make_secret(kube: ObjectClient, secret: Object, report: Report) -> bool:
    """Create a Secret unless it already exists, and return whether it was created."""
    desired = applyset.member(secret, kube.namespace)
    is_new = kube.find_object(desired) is None and kube.create_object(desired)
    if is_new:
        report(CREATE, display_name(desired))
    return bool(is_new)


def write_parent(
    kube: ObjectClient,
    live: Object | None,
    kinds: Iterable[applyset.GroupKind],
    remembered: dict[str, str],
    namespaces: Iterable[str],
) -> None:
    """Write the ApplySet parent if it is missing or out of date."""
    desired = applyset.parent(kube.namespace, kinds, remembered, namespaces)
    pod_values.add_common_labels([desired], remembered.get("values", ""))

    def relevant_fields(config_map: Object) -> tuple[object, ...]:
        scope = applyset.kinds_of(config_map), applyset.namespaces_of(config_map)
        return config_map.get("data"), scope, config_map["metadata"].get("labels")

    if live is None or relevant_fields(live) != relevant_fields(desired):
        kube.apply(desired, force=True)


def _apply(kube: ObjectClient, changes: list[Change], force: bool, report: Report) -> None:
    """Apply objects of one kind in parallel."""

    def apply_one(change: Change) -> Change:
        if change.action != KEEP:
            try:
                kube.apply(change.wanted, force=force)
            except Conflict as error:
                reason = "; ".join(f"{cause['field']}: {cause['message']}" for cause in error.causes) or str(error)
                raise ToolError(
                    f"{change.name} was changed by another user or tool during the install: {reason}"
                ) from error
            except StepError as error:
                error.opening = f"{change.name}: "
                raise
        return change

    with ThreadPoolExecutor(THREADS) as pool:
        for change in pool.map(apply_one, changes):
            report(change.action, change.name)
