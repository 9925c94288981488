"""Histories that the machine has found and shrunk. Each broke a promise in 0.10.0."""

import pytest

from tests.scenarios.histories.history import replay
from tests.scenarios.histories.moves import (
    BackUp,
    Delete,
    Deploy,
    During,
    Grant,
    Label,
    PassTime,
    Reap,
    RemoveAccess,
    Restore,
    Unlabel,
    Write,
)

pytestmark = pytest.mark.variation

HISTORIES = {
    "old ttl of a former production cluster": [
        Deploy("a", ttl=True),
        Write("a"),
        PassTime(),
        Label("a"),
        Unlabel("a"),
        Reap(),
    ],
    "writes during a deletion": [
        Deploy("a"),
        During(Delete("a"), step=3, event=2, then=(Write("a"),), repeat=True),
    ],
    "masked refresh of a live cluster": [
        Deploy("a"),
        Write("a"),
        Deploy("b"),
        BackUp("a"),
        Write("b"),
        Restore("b", source="a", replace=True, mask="pattern", part="schema"),
    ],
    "restore after a removal of access": [
        Deploy("a"),
        Grant("a"),
        BackUp("a"),
        RemoveAccess("a"),
        Restore("a", replace=True),
    ],
    "misspelled mask for a selected table": [
        Deploy("a"),
        Write("a"),
        Delete("a", in_use=True),
        Restore("a", create=True),
        Write("a"),
        BackUp("a"),
        Restore("b", source="a", create=True, mask="exceptions", ttl=True, part="table"),
        Restore("b", source="a", replace=True, mask="names", part="schema"),
        Restore("b", source="a", replace=True, mask="misspelled", part="table"),
    ],
}


@pytest.mark.parametrize("moves", HISTORIES.values(), ids=[name.replace(" ", "-") for name in HISTORIES])
def test_known_history_keeps_the_promises(home, moves):
    history = replay(home, moves)
    assert not history.fault, str(history)
    assert history.runs.results[0].has_succeeded, f"No cluster was deployed, so the history shows nothing:\n{history}"
