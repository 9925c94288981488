"""Detects an online schema change, which copies a table to a shadow table and then swaps the two.

The undo fires no triggers, so the shadow table could keep the mistake, and the swap would then bring it back.
"""

import re
from collections.abc import Collection

from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Name
from steps.core.errors import Refused
from steps.undo.definitions import read_triggers
from steps.undo.server import Server

_SHADOW = re.compile(r"_+(.+)_(?:new|gho|ghc)")
"""The work tables of pt-online-schema-change (`_t_new`) and gh-ost (`_t_gho` and `_t_ghc`)."""
_MAX_NAME_LENGTH = 64


def is_shadow_of(shadow: str, table: str) -> bool:
    """Return whether `shadow` is named like a shadow table of `table`. The tools shorten names that are too long."""
    match, table = _SHADOW.fullmatch(shadow), table.lstrip("_")
    return match is not None and (match[1] == table or (len(shadow) == _MAX_NAME_LENGTH and table.startswith(match[1])))


def refuse_online_change(server: Server, name: Name, new_triggers: Collection[str]) -> None:
    """Refuse the undo if an online schema change of a table may be running.

    Args:
        new_triggers: Lowercase names of the triggers that were created on the table after the mistake.
    """
    triggers = read_triggers(server, name)
    tables = server.run(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = %s AND LEFT(table_name, 1) = '_'",
        [name.schema],
    )
    signs = [f"the table {Name(name.schema, table)}" for (table,) in tables if is_shadow_of(table, name.table)]
    signs += [f"the trigger {quoted(trigger)}" for trigger in triggers if trigger.startswith("pt_osc_")]
    if signs:
        problem = f"{signs[0]} shows that an online schema change of {name} is running, which could reverse the undo"
        advice = "Cancel the schema change, make sure that its triggers and its copy of the table are dropped"
        raise Refused.because([f"{problem}. {advice}, and try again"])
    for trigger in triggers:
        if trigger.lower() in new_triggers:
            problem = f"the trigger {quoted(trigger)} was created on {name} since, and the undo would not fire it"
            advice = "If it belongs to an online schema change, cancel that. Otherwise drop it until the undo is done"
            raise Refused.because([f"{problem}. {advice}"])
