"""Server-managed metadata fields, and validation of names, labels and annotations."""

import re
import uuid
from typing import Any

from tiphys.local.api.objects import random_suffix
from tiphys.local.api.registry import Kind, by_kind
from tiphys.local.api.timestamps import now
from tiphys.local.apiserver.errors import Cause, bad, conflict, forbidden_field, invalid, required

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?")
_LABEL_1035 = re.compile(r"[a-z]([-a-z0-9]*[a-z0-9])?")
_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_PATH_SEGMENT = re.compile(r"(?!\.\.?$)[^/%]+")
_QUALIFIED = re.compile(r"([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]")
_VALUE = re.compile(r"(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?")
_TEXT = {
    "subdomain": (
        "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', "
        "and must start and end with an alphanumeric character"
    ),
    "label": (
        "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start "
        "and end with an alphanumeric character"
    ),
    "label1035": (
        "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic "
        "character, and end with an alphanumeric character"
    ),
    "segment": "must not be '.' or '..' and must not contain '/' or '%'",
}
_ANNOTATIONS_LIMIT = 256 * 1024


def is_label(name: object) -> bool:
    """Return whether `name` is an RFC 1123 DNS label, as required for container and volume names."""
    return isinstance(name, str) and len(name) <= 63 and bool(_LABEL.fullmatch(name))


def name_from(prefix: str) -> str:
    """Return a unique name from a metadata.generateName prefix and a random suffix."""
    return prefix[:58] + random_suffix()


def stamp_new(kind: Kind, obj: dict[str, Any]) -> None:
    """Set a new object's UID, creation time and generation, and remove the fields that clients cannot set."""
    meta = obj["metadata"]
    for field in ("resourceVersion", "selfLink", "deletionTimestamp", "deletionGracePeriodSeconds"):
        meta.pop(field, None)
    meta["uid"] = str(uuid.uuid4())
    meta["creationTimestamp"] = now()
    if kind.generation:
        meta["generation"] = 1
    else:
        meta.pop("generation", None)
    _drop_empty(meta)


def carry_over(kind: Kind, old: dict[str, Any], new: dict[str, Any], *, strict_uid: bool) -> None:
    """Copy the immutable metadata fields from the stored object to its replacement.

    Args:
        new: The replacement, which is modified in place.
        strict_uid: Whether to report a UID mismatch as a validation error (422) instead of a conflict (409). Patch
            requests set this.

    Raises:
        ApiError: 409 or 422 if the replacement has a different UID or an outdated resource version.
    """
    name, old_meta, meta = old["metadata"]["name"], old["metadata"], new["metadata"]
    if meta.get("uid") and meta["uid"] != old_meta["uid"]:
        if strict_uid:
            raise invalid(kind, name, [bad("metadata.uid", meta["uid"], "field is immutable")])
        raise conflict(
            kind,
            name,
            f"Precondition failed: UID in precondition: {meta['uid']}, UID in object meta: {old_meta['uid']}",
        )
    if meta.get("resourceVersion") and meta["resourceVersion"] != old_meta["resourceVersion"]:
        raise conflict(kind, name)
    for field in (
        *("name", "namespace", "uid", "creationTimestamp", "generation", "generateName"),
        *("deletionTimestamp", "deletionGracePeriodSeconds", "resourceVersion"),
    ):
        if field in old_meta:
            meta[field] = old_meta[field]
        else:
            meta.pop(field, None)
    meta.pop("selfLink", None)
    if "managedFields" in old_meta:
        meta.setdefault("managedFields", old_meta["managedFields"])
    _drop_empty(meta)
    added = set(meta.get("finalizers") or ()) - set(old_meta.get("finalizers") or ())
    if old_meta.get("deletionTimestamp") and added:
        message = f"no new finalizers can be added if the object is being deleted, found new finalizers {sorted(added)}"
        raise invalid(kind, name, [forbidden_field("metadata.finalizers", message)])


def _drop_empty(meta: dict[str, Any]) -> None:
    for field in ("labels", "annotations", "finalizers", "ownerReferences", "managedFields"):
        if field in meta and not meta[field]:
            del meta[field]


def metadata_errors(kind: Kind, meta: dict[str, Any]) -> list[Cause]:
    """Return the validation errors in an object's name, labels, annotations, finalizers and owner references."""
    causes = _name_errors(kind, meta["name"])
    for key, value in _mapping(meta, "labels", causes).items():
        causes += _key_errors("metadata.labels", key)
        if not isinstance(value, str):
            causes.append(bad(f"metadata.labels[{key}]", value, "must be a string"))
        elif len(value) > 63 or not _VALUE.fullmatch(value):
            message = (
                "a valid label must be an empty string or at most 63 alphanumeric characters, '-', '_' or '.', "
                "and must start and end with an alphanumeric character"
            )
            causes.append(bad("metadata.labels", value, message))
    size = 0
    for key, value in _mapping(meta, "annotations", causes).items():
        causes += _key_errors("metadata.annotations", key.lower())
        if not isinstance(value, str):
            causes.append(bad(f"metadata.annotations[{key}]", value, "must be a string"))
        else:
            size += len(key) + len(value)
    if size > _ANNOTATIONS_LIMIT:
        causes.append(
            Cause(
                "metadata.annotations",
                "FieldValueTooLong",
                f"Too long: may not be more than {_ANNOTATIONS_LIMIT} bytes",
            )
        )
    finalizers = meta.get("finalizers") or []
    if not isinstance(finalizers, list) or not all(isinstance(item, str) and item for item in finalizers):
        causes.append(bad("metadata.finalizers", str(finalizers), "must be a list of names"))
    causes += _owner_errors(meta.get("ownerReferences") or [])
    return causes


def _mapping(meta: dict[str, Any], field: str, causes: list[Cause]) -> dict[str, Any]:
    value = meta.get(field) or {}
    if isinstance(value, dict):
        return value
    causes.append(bad(f"metadata.{field}", str(value), "must be a map of strings"))
    return {}


def _name_errors(kind: Kind, name: Any) -> list[Cause]:
    if not isinstance(name, str) or not name:
        return [required("metadata.name", "name or generateName is required")]
    if kind.plural in ("namespaces",):
        rule, pattern, max_length = "label", _LABEL, 63
    elif kind.plural == "services":
        rule, pattern, max_length = "label1035", _LABEL_1035, 63
    elif kind.group == "rbac.authorization.k8s.io":
        rule, pattern, max_length = "segment", _PATH_SEGMENT, 253
    else:
        rule, pattern, max_length = "subdomain", _SUBDOMAIN, 253
    if len(name) > max_length:
        return [bad("metadata.name", name, f"must be no more than {max_length} characters")]
    if not pattern.fullmatch(name):
        return [bad("metadata.name", name, _TEXT[rule])]
    return []


def _key_errors(field: str, key: str) -> list[Cause]:
    prefix, slash, name = key.rpartition("/")
    is_valid = _QUALIFIED.fullmatch(name) and (not slash or (_SUBDOMAIN.fullmatch(prefix) and len(prefix) <= 253))
    if is_valid:
        return []
    message = (
        "must be an optional DNS subdomain prefix and '/', and a name of at most 63 alphanumeric characters, "
        "'-', '_' or '.'"
    )
    return [bad(field, key, message)]


def _owner_errors(owners: Any) -> list[Cause]:
    causes: list[Cause] = []
    controllers = 0
    for index, owner in enumerate(owners):
        path = f"metadata.ownerReferences[{index}]"
        causes += [
            required(f"{path}.{field}") for field in ("apiVersion", "kind", "name", "uid") if not owner.get(field)
        ]
        controllers += bool(owner.get("controller"))
    if controllers > 1:
        causes.append(bad("metadata.ownerReferences", "", "only one reference can have controller set to true"))
    return causes


def owner_kind(owner: dict[str, Any]) -> Kind | None:
    """Return the kind of an owner reference, or None if that kind is not served."""
    return by_kind(owner.get("apiVersion", ""), owner.get("kind", ""))
