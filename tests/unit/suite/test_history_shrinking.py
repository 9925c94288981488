"""A failing history is shrunk to the moves that it needs, and is printed as code."""

from types import SimpleNamespace

from tests.scenarios.histories import moves
from tests.scenarios.histories.ledger import LEAKED_ORIGINAL, LOST_ROW, Fault
from tests.scenarios.histories.moves import BackUp, Delete, Deploy, During, Reap, Write
from tests.scenarios.histories.shrinking import shrink

NEEDED = [Deploy("a"), Write("a"), Delete("a", in_use=True)]
LONG = [
    Deploy("a"),
    Reap(),
    Deploy("b", ttl=True),
    Write("a"),
    Write("b"),
    BackUp("a"),
    During(Delete("a", backup=False, in_use=True), step=2, then=("stop", Write("a", table="notes"))),
]


def replay(made):
    """Lose a row if a cluster with a row is deleted while in use. Without that row, break another promise."""
    is_deleted = Deploy("a") in made and made[-1].undisturbed.in_use
    fault = Fault(LOST_ROW if Write("a") in made else LEAKED_ORIGINAL, "") if is_deleted else None
    return SimpleNamespace(moves=list(made), fault=fault, idle_positions=set())


def test_shrinking_keeps_only_what_breaks_the_same_promise():
    assert shrink(replay(LONG), replay, seconds=600).moves == NEEDED


def test_shrinking_without_time_makes_no_attempt():
    assert shrink(replay(LONG), None, seconds=0).moves == LONG


def test_printed_moves_are_the_code_that_makes_them():
    assert eval(repr(LONG), vars(moves).copy()) == LONG
