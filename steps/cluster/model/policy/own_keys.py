"""Reads the ``tiphys.dev/`` labels and annotations of an InnoDBCluster, and finds the mistakes in them.

The keys and spellings are those of the ConfigMap tiphys-clusters. A mistaken key can only make Tiphys more careful.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from difflib import SequenceMatcher, get_close_matches
from typing import NamedTuple

from steps.cluster.model.labels import BACKUPS_LABEL, GAME_DAY_LABEL
from steps.cluster.model.policy.declaration import (
    ANNOTATIONS,
    DOMAIN,
    DRILLS,
    ENVIRONMENT,
    LABELS,
    PROTECTED,
    standard_value,
)
from steps.cluster.model.policy.production import is_production, is_protected
from steps.cluster.model.resource import Cluster

LABEL, ANNOTATION = "label", "annotation"

_STATE = re.compile(
    r"drill|rollback|topology|move|seen-primary|removed-\d+|update-strategy|created-(by|with)|like|scratch"
    r"|restore(-servers|-time-zone|d-by|d-passwords)?|succeeds|physical-backup|requested-at"
    r"|enabled-events|run-history|local-dump|different-rows|bootstrap|rebooted-at|workflow|cluster|part|given"
    r"|comparison-progress|site-role|standby-status|unconfigured-\d+|rejoin-failed|past-runs|verified-stages"
    r"|temporary|expires|masked|removed-logins|production-rows"
)
"""The names of the keys in which Tiphys records its own state on an InnoDBCluster."""

_NAMES = [key.removeprefix(DOMAIN) for key in (*LABELS, *ANNOTATIONS)]
_WITHOUT_SLASH = re.compile(r"(tiphys(?:[._-]dev)?)[._-](.+)")
_PRODUCTION = re.compile(r"prod(?!uct$).*|prd|live")
_SIMILARITY = 0.8
_NEEDS_EXACT_VALUE = {
    (BACKUPS_LABEL, "on"): "backups are taken, but not pruned",
    (GAME_DAY_LABEL, "on"): "no game day starts",
    (DRILLS, "allowed"): "drills are refused",
}
"""The values that delete or disrupt something, each with what happens if it is spelled in another way."""
_CAREFUL_READINGS = {
    (PROTECTED, "on"): "the cluster counts as protected",
    (ENVIRONMENT, "production"): "the cluster counts as production",
    (DRILLS, "forbidden"): "drills are refused",
}


class Key(NamedTuple):
    """A label or an annotation. `kind` is `LABEL` or `ANNOTATION`."""

    kind: str
    name: str
    value: str


@dataclass(frozen=True)
class Mistake:
    """A key that does not do what it seems to.

    Attributes:
        intended: The key that was probably meant, or None if that is unknown.
    """

    found: Key
    problem: str
    effect: str
    intended: Key | None


def effective_labels(cluster: Cluster) -> dict[str, str]:
    """Return a cluster's labels with standard spellings, and with the careful reading of each mistake."""
    labels = dict(cluster.labels)
    for name in labels.keys() & LABELS.keys() - {ENVIRONMENT}:
        value = standard_value(name, labels[name])
        if value and (name == BACKUPS_LABEL or (name, value) not in _NEEDS_EXACT_VALUE):
            labels[name] = value
    intended = [(each.intended.name, each.intended.value) for each in find_mistakes(cluster) if each.intended]
    return labels | dict(pair for pair in intended if pair in _CAREFUL_READINGS)


def allows_pruning(cluster: Cluster) -> bool:
    """Return False if the InnoDBCluster itself turns backups on with another spelling than ``on``."""
    return cluster.labels.get(BACKUPS_LABEL, "on") == "on"


def find_mistakes(cluster: Cluster) -> Iterator[Mistake]:
    """Yield the mistakes in the keys of an InnoDBCluster as Kubernetes stores it. Parameters are not checked."""
    sections: Mapping[str, Mapping[str, str]] = {LABEL: cluster.labels, ANNOTATION: cluster.annotations}
    for kind, keys in sections.items():
        for name, value in sorted(keys.items()):
            key = Key(kind, name, value)
            if mistake := _check_value(key) if kind == LABEL and name in LABELS else _check_name(key):
                yield mistake


def _check_value(key: Key) -> Mistake | None:
    value = standard_value(key.name, key.value)
    if value is None:
        intended = _label(key.name, key.value)
        return Mistake(key, f"is not one of {', '.join(LABELS[key.name])}", _effect(intended), intended)
    if value != key.value and (effect := _NEEDS_EXACT_VALUE.get((key.name, value))):
        return Mistake(key, f"must be spelled {value}", effect, key._replace(value=value))
    return None


def _check_name(key: Key) -> Mistake | None:
    without_slash = _WITHOUT_SLASH.fullmatch(key.name.lower()) if "/" not in key.name else None
    domain, name = without_slash.groups() if without_slash else key.name.lower().rpartition("/")[::2]
    is_ours = f"{domain}/" == DOMAIN
    if not (is_ours or _resembles_domain(domain)):
        return None
    intended = _switch(name, key.value)
    is_in_use = is_ours and (_STATE.fullmatch(name) or (key.kind == ANNOTATION and key.name in ANNOTATIONS))
    if is_in_use and (intended is None or _STATE.fullmatch(name) and key.kind == ANNOTATION):
        return None
    intended = intended or _careful_reading(name, key.value) or _nearest(name, key.value)
    if intended is None:
        return Mistake(key, "is unknown", _effect(None), None) if is_ours else None
    if intended.name == key.name:
        return Mistake(key, f"must be {_with_article(intended.kind)}", _effect(intended), intended)
    return Mistake(key, f"should probably be the {intended.kind} {intended.name}", _effect(intended), intended)


def _resembles_domain(domain: str) -> bool:
    return "tiphys" in domain.split(".") or SequenceMatcher(None, f"{domain}/", DOMAIN).ratio() >= _SIMILARITY


def _switch(name: str, text: str) -> Key | None:
    """Return the label of a similar name that has `text` among its values."""
    for similar in get_close_matches(name, _NAMES, 3, _SIMILARITY):
        if (label := DOMAIN + similar) in LABELS and (value := standard_value(label, text)):
            return Key(LABEL, label, value)
    return None


def _careful_reading(name: str, text: str) -> Key | None:
    """Return the label for protection or production, if a key of any other name appears to ask for it."""
    is_on = is_protected({PROTECTED: text})
    if is_on and ("protect" in name or "approv" in name):
        return Key(LABEL, PROTECTED, "on")
    if _resembles_production(text) or (is_on and _resembles_production(name)):
        return Key(LABEL, ENVIRONMENT, "production")
    return None


def _nearest(name: str, text: str) -> Key | None:
    for similar in get_close_matches(name, _NAMES, 1, _SIMILARITY):
        key = DOMAIN + similar
        return Key(ANNOTATION, key, text) if key in ANNOTATIONS else _label(key, text)
    return None


def _label(name: str, text: str) -> Key | None:
    """Return the label with the value that `text` probably means."""
    if name == PROTECTED:
        return Key(LABEL, name, "on" if is_protected({name: text}) else "off")
    if name == ENVIRONMENT and _resembles_production(text):
        return Key(LABEL, name, "production")
    similar = get_close_matches(text.lower(), LABELS[name], 1, _SIMILARITY)
    return Key(LABEL, name, similar[0]) if similar else None


def _resembles_production(text: str) -> bool:
    word = text.strip().lower()
    is_misspelled = bool(get_close_matches(word, ["production"], 1, _SIMILARITY))
    return is_production({ENVIRONMENT: word}) or is_misspelled or bool(_PRODUCTION.fullmatch(word))


def _effect(intended: Key | None) -> str:
    return _CAREFUL_READINGS.get((intended.name, intended.value) if intended else ("", ""), "it has no effect")


def _with_article(kind: str) -> str:
    return "a label" if kind == LABEL else "an annotation"
