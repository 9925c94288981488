"""Compares the definitions on the source with those on a copy that may run another version of MySQL."""

import re
from collections.abc import Collection
from dataclasses import replace

from steps.backups.comparison.differences import DISABLED_EVENTS, compare_inventories
from steps.backups.comparison.inventory import Inventory, ObjectName
from steps.backups.dump_format.ddl_reader import Statement

_OLD_SPELLING = re.compile(r"(?<=utf8)mb3|(?<=int)\(\d+\)|(?<=year)\(4\)")
"""The parts of a definition that depend on the version that has created or shown it."""


def differences_of(
    source: Inventory, copy: Inventory, ignored: Collection[ObjectName] = ()
) -> tuple[list[str], list[str]]:
    """Return the differences that stop a move, and a sentence for each kind of difference that does not."""
    found = compare_inventories(_respelled(source, ignored), _respelled(copy, ignored))
    found.exceptions.pop(DISABLED_EVENTS, None)  # The cut-over enables them.
    return list(map(str, found.differences)), found.expected


def _respelled(inventory: Inventory, ignored: Collection[ObjectName]) -> Inventory:
    definitions = {
        name: [Statement(_OLD_SPELLING.sub("", each.sql)) for each in statements]
        for name, statements in inventory.definitions.items()
        if name not in ignored
    }
    return replace(inventory, definitions=definitions, collations={**inventory.collations, "utf8": "utf8_general_ci"})
