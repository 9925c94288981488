"""Tests that the errors of recover-table contain no row values."""

import pytest

from steps.errors import StepError
from steps.recover_table.step import without_row_values


def test_value_that_contains_a_quote_and_the_word_for_is_removed_completely():
    with pytest.raises(StepError) as error, without_row_values():
        raise StepError("Duplicate entry 'a' for secret' for key 't.name'. Run it again.")
    assert str(error.value) == "Duplicate entry '...' for key 't.name'. Run it again."
