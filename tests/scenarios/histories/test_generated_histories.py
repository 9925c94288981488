"""Generated histories of users' moves lose no acknowledged row, leak no original and revive no removed password.

CONTRIBUTING.md has the settings of the long run.
"""

import functools
import itertools
import os
import time

import pytest

from tests.scenarios.histories.history import replay
from tests.scenarios.histories.machine import generate
from tests.scenarios.histories.shrinking import shrink
from tests.scenarios.histories.tally import Tally

CI_SEEDS = (1, 2)
"""Together, they label, grant, delete, restore, mask and reap. Both find a fault of 0.10.0."""
CI_LENGTH = 12

SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "").replace(",", " ").split()]
FIRST_SEED = int(os.environ.get("TIPHYS_SOAK_FIRST_SEED", "1"))
MINUTES = float(os.environ.get("TIPHYS_SOAK_MINUTES", "60"))
LENGTH = int(os.environ.get("TIPHYS_SOAK_MOVES", "16"))
SHRINK_MINUTES = float(os.environ.get("TIPHYS_SOAK_SHRINK_MINUTES", "10"))


def seeds_for(minutes):
    deadline = time.monotonic() + 60 * minutes
    return itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count(FIRST_SEED))


@pytest.mark.slow
@pytest.mark.parametrize("seed", CI_SEEDS)
def test_short_history_keeps_the_promises(home, seed):
    history = generate(home, seed, CI_LENGTH)
    assert not history.fault, str(history)
    assert history.ledger.acknowledged_rows, f"No row was written, so the history shows nothing:\n{history}"


@pytest.mark.soak
@pytest.mark.timeout(0)  # The settings limit its duration, and each wait has its own timeout.
def test_many_histories_keep_the_promises(home, capsys):
    def show(text):
        with capsys.disabled():
            print(f"\n{text}", flush=True)

    tally = Tally()
    failed = {}
    for seed in SEEDS or seeds_for(MINUTES):
        history = generate(home, seed, LENGTH)
        tally.add(history)
        show(f"Seed {seed}, with {', '.join(history.features)}:\n{history}")
        if history.fault:
            failed[seed] = history
    show(tally)

    shortest = {}
    for seed, history in sorted(failed.items(), key=lambda item: len(item[1].moves)):
        shortest.setdefault((history.fault.promise, type(history.moves[-1].undisturbed)), seed)
    reports = []
    for seed in shortest.values():
        shrunk = shrink(failed[seed], functools.partial(replay, home), 60 * SHRINK_MINUTES)
        reports.append(f"Seed {seed}, shrunk from {len(failed[seed].moves)} moves:\n{shrunk}")
        show(reports[-1])
    if failed:
        pytest.fail("\n".join([f"These seeds have failed: {list(failed)}", *reports]), pytrace=False)
    assert tally.rows, "No row was written, so the histories show nothing."
