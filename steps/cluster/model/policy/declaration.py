"""Parses one entry of the ConfigMap tiphys-clusters: the labels and annotations that are declared for a cluster."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Any

lazy import yaml

from steps.cluster.model.policy.mirror import declared_mirror
from steps.core.yaml_limits import yaml_excess
from steps.core.yaml_mistakes import yaml_mistake

DOMAIN = "tiphys.dev/"
DRILLS, ENVIRONMENT = f"{DOMAIN}drills", f"{DOMAIN}environment"
PROTECTED = f"{DOMAIN}protected"
JOIN_GUARD = f"{DOMAIN}join-guard"
BACKUP_SCHEDULE = f"{DOMAIN}backup-schedule"

_YES, _NO = ("on", "true", "yes"), ("off", "false", "no")
_SWITCH = {"on": _YES, "off": _NO}
LABELS: Mapping[str, Mapping[str, tuple[str, ...]]] = {
    f"{DOMAIN}backups": _SWITCH,
    f"{DOMAIN}binlogs": _SWITCH,
    f"{DOMAIN}compare-members": _SWITCH,
    f"{DOMAIN}game-day": _SWITCH,
    f"{DOMAIN}incidents": _SWITCH,
    JOIN_GUARD: _SWITCH,
    PROTECTED: _SWITCH,
    DRILLS: {"allowed": _YES, "forbidden": _NO},
    # Unknown environments are rejected, because a misspelled "production" would silently disable approvals.
    ENVIRONMENT: {"production": ("prod",), "staging": (), "test": (), "development": ("dev",)},
}
"""The labels that can be declared, with their allowed values and alternative spellings."""

ANNOTATIONS = tuple(
    DOMAIN + name
    for name in (
        "backup",
        "weekly-backup",
        "verify-backup",
        "prune-backups",
        "archive-binlogs",
        "game-day",
        "compare-members",
        "app-url",
        "backup-schedule",
        "auto-repair",
        "auto-repair-keep-binlogs",
        "auto-repair-max-storage",
        "mirror-backups",
    )
)
"""The annotations that can be declared. Locks and other state are valid only on the InnoDBCluster itself."""

_NULL = ("", "~", "null", "Null", "NULL")


@dataclass(frozen=True)
class Declaration:
    """One cluster's entry in the ConfigMap tiphys-clusters: its valid labels and annotations, and its errors."""

    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)

    @property
    def is_of_another_site(self) -> bool:
        """Whether the entry only pulls a mirror, so that the cluster is not expected to exist here."""
        return "from-bucket" in declared_mirror(self.annotations) and not self.labels


def standard_value(label: str, text: str) -> str | None:
    """Return the value of `label` that `text` spells in any letter case, or None if there is no such value."""
    spelling = text.strip().lower()
    return next((value for value, others in LABELS[label].items() if spelling in (value, *others)), None)


def parse_declaration(text: str) -> Declaration:
    """Parse a cluster's entry in the ConfigMap tiphys-clusters. Keys may omit the ``tiphys.dev/`` prefix.

    An invalid entry that mentions protection turns it on, so that a typing error cannot disable approvals.
    """
    declaration = _parse(text)
    if declaration.problems and ("protect" in text.lower() or f"mean {PROTECTED}?" in " ".join(declaration.problems)):
        declaration.labels.setdefault(PROTECTED, "on")
    return declaration


def _parse(text: str) -> Declaration:
    if excess := yaml_excess(text):
        return Declaration(problems=[excess])
    declaration = Declaration()
    try:
        # Parse to YAML nodes, which preserve the original text of each scalar and make duplicate keys detectable.
        root = yaml.compose(text, yaml.BaseLoader)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        where = f" (line {mark.line + 1}: {getattr(error, 'problem', '')})" if mark else ""
        cause = f" ({mistake})" if (mistake := yaml_mistake(text)) else where
        return Declaration(problems=[f"it is not valid YAML{cause}"])
    for section, node in _pairs(root, "the entry", "", declaration.problems):
        if section not in ("labels", "annotations"):
            declaration.problems.append(f"it has the key {section!r:.60}, expected labels or annotations")
            continue
        for key, value in _pairs(node, section, DOMAIN, declaration.problems):
            if problem := _add(declaration, section, key, value):
                declaration.problems.append(problem)
    return declaration


def _pairs(node: Any, what: str, domain: str, problems: list[str]) -> Iterator[tuple[str, Any]]:
    """Yield the keys and value nodes of a map, except for keys that occur more than once."""
    if node is None or (node.id == "scalar" and node.value in _NULL):
        return
    if node.id != "mapping" or any(key.id != "scalar" for key, _ in node.value):
        problems.append(f"{what} must be a map of `key: value` lines")
        return
    values: dict[str, list[Any]] = {}
    for key, value in node.value:
        values.setdefault(key.value if "/" in key.value else domain + key.value, []).append(value)
    for key, nodes in values.items():
        if len(nodes) == 1:
            yield key, nodes[0]
        else:
            problems.append(f"{what} has {key!r:.60} more than once")


def _add(declaration: Declaration, section: str, key: str, node: Any) -> str:
    """Add a label or annotation to `declaration`. If it is invalid, return the reason instead."""
    known = [name.removeprefix(DOMAIN) for name in (LABELS if section == "labels" else ANNOTATIONS)]
    if (name := key.removeprefix(DOMAIN)) not in known:
        similar = get_close_matches(name.rpartition("/")[2], known, 1, 0.8)
        hint = f"did you mean {DOMAIN}{similar[0]}?" if similar else f"expected one of {', '.join(known)}"
        return f"{key!r:.60} cannot be declared under {section} ({hint})"
    if node.id != "scalar":
        return f"the value of {key} must be text, not a list or map"
    text = str(node.value).strip()
    if section == "annotations":
        if text not in _NULL:
            declaration.annotations[key] = text
        return ""
    if value := standard_value(key, text):
        declaration.labels[key] = value
        return ""
    return f"{key} is {text!r:.60}, expected {' or '.join(LABELS[key])}"
