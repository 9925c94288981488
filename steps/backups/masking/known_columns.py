"""Remembers the columns that the first restore with a set of rules has kept, so that `keep-types` passes no new one.

The record never changes, because a later column is accepted by giving it a rule. It is a Secret, which a step may
create, and has a short digest of each name, so that its size does not depend on the names.
"""

import base64
import hashlib
import re
from contextlib import suppress
from itertools import batched

from steps.backups.masking.expressions import group_of
from steps.backups.masking.plan import MaskedPlan
from steps.backups.masking.rules import KEEP_TYPES, TYPE_GROUPS
from steps.backups.masking.suggestions import ask_for_rules, hiding_rules
from steps.clients.kube.errors import Conflict
from steps.cluster.model.client import Kube
from steps.core.advice import manual
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.text import counted, join_names

MAX_COLUMNS = 120_000
"""The number of digests that fit into a Secret, which is limited to 1 MiB."""
_DIGEST_LENGTH = 8
_FORMAT = "1"


def require_known_columns(kube: Kube, masked: MaskedPlan) -> None:
    """Raise Refused if only `keep-types` would let a column through that the record lacks. Nothing is changed."""
    known = _read_record(kube, masked.rules.config_map)
    if known is None:
        if len(_kept_by_type(masked)) > MAX_COLUMNS:
            raise Refused.because([f"{KEEP_TYPES} can cover at most {MAX_COLUMNS:,} columns: use patterns for some"])
        return
    new = {
        table: columns
        for table in masked.tables
        if (columns := [each for each in table.kept_by_type if _digest(table.place(each.name)) not in known])
    }
    if places := [table.place(column.name) for table, columns in new.items() for column in columns]:
        seen = f"{KEEP_TYPES} would copy {counted(len(places), 'column')} for the first time"
        suggested = {table: hiding_rules(columns) for table, columns in new.items()}
        advice = ask_for_rules(suggested, "A new column needs a rule. Use keep if its values may be disclosed.")
        raise Refused.because([f"{seen}: {join_names(places, 3)}"], advice=[advice])


def remember_columns(kube: Kube, masked: MaskedPlan) -> None:
    """Create the record unless it exists. Raise Refused if another restore has just created one that lacks a column."""
    name = _secret_name(masked.rules.config_map)
    if kube.find("secrets", name) is None:
        # The columns that other rules keep are recorded too, because keep-types may replace those rules later.
        kept = [
            table.place(column)
            for table in masked.all_tables
            for column in table.kept
            if group_of(table.columns[column]) in TYPE_GROUPS
        ]
        places = list(dict.fromkeys([*_kept_by_type(masked), *kept]))[:MAX_COLUMNS]
        record = {"format": _FORMAT, "columns": "".join(map(_digest, places))}
        with suppress(Conflict):
            kube.create(
                "secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": record}
            )
            log("secret-created", secret=name)
    require_known_columns(kube, masked)


def _secret_name(config_map: str) -> str:
    return f"tiphys-columns-{config_map}"


def _kept_by_type(masked: MaskedPlan) -> list[str]:
    return [table.place(column.name) for table in masked.all_tables for column in table.kept_by_type]


def _digest(place: str) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(place.encode()).digest()).decode()[:_DIGEST_LENGTH]


def _read_record(kube: Kube, config_map: str) -> frozenset[str] | None:
    """Return the digests, or None if no restore has used these rules. Raise Refused if the record is damaged."""
    name = _secret_name(config_map)
    if kube.find("secrets", name) is None:
        return None
    with suppress(ValueError):  # A value is not text.
        record = kube.secret(name)
        digests = record.get("columns")
        if record.get("format") == _FORMAT and digests is not None and _is_intact(digests):
            return frozenset(map("".join, batched(digests, _DIGEST_LENGTH, strict=True)))
    seen = f"Secret {name}, which records the columns that {KEEP_TYPES} may copy, cannot be read"
    action = "Delete it. The next restore accepts all columns that its dry run lists, so review those first:"
    command = f"kubectl delete secret {name} -n {kube.namespace}"
    raise Refused.because([seen], advice=[manual(f"{action}\n{command}", f"{seen}.")])


def _is_intact(digests: str) -> bool:
    return len(digests) % _DIGEST_LENGTH == 0 and bool(re.fullmatch(r"[\w-]*", digests, re.ASCII))
