"""The Hypothesis state machine, which turns a seed into one history."""

from contextlib import closing
from unittest import mock

import hypothesis
from hypothesis import strategies as st
from hypothesis.internal.conjecture.providers import HypothesisProvider
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from tests.scenarios.histories.choices import Chooser, feature_sets
from tests.scenarios.histories.history import History
from tests.scenarios.histories.ledger import Fault


class Machine(RuleBasedStateMachine):
    """One rule makes all moves, because Hypothesis gives rules no weights, and a wasted move costs seconds."""

    def __init__(self, history, errors):
        super().__init__()
        self._history = history
        self._errors = errors

    @initialize(features=feature_sets(), is_random=st.booleans())
    def choose_features(self, features, is_random):
        hypothesis.assume(is_random)  # Hypothesis starts with the simplest example, which is the same for each seed.
        self._history.features = features
        self._chooser = Chooser(self._history, features)

    @rule(data=st.data())
    def make_a_move(self, data):
        self._until_first_error(lambda: self._history.make(self._chooser.draw(data)))

    @invariant()
    def acknowledged_rows_exist(self):
        self._until_first_error(self._history.check_rows)

    @invariant()
    def masked_clusters_have_no_original(self):
        self._until_first_error(self._history.check_masks)

    @invariant()
    def removed_passwords_do_not_log_in(self):
        self._until_first_error(self._history.check_passwords)

    def _until_first_error(self, action):
        """Keep an error from Hypothesis, which would run the history again and expect exactly the same answers."""
        if self._errors:
            return
        try:
            action()
        except Exception as error:
            self._errors.append(error)


def generate(home, seed, length):
    """Make `length` moves, or fewer if a check fails, and return the finished `History`."""
    settings = hypothesis.settings(
        max_examples=1,
        stateful_step_count=length + 1,
        phases=[hypothesis.Phase.generate],
        derandomize=False,
        deadline=None,
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    # Hypothesis also draws constants from the source, so a seed would mean another history in each commit.
    without_constants = mock.patch.object(HypothesisProvider, "_maybe_draw_constant", return_value=None)
    errors = []
    with closing(History(home)) as history, without_constants:
        run_state_machine_as_test(hypothesis.seed(seed)(lambda: Machine(history, errors)), settings=settings)
    for error in errors:
        if not isinstance(error, Fault):
            error.add_note(f"Seed {seed} made these moves:\n{history}")
            raise error
        history.fault = error
    return history
