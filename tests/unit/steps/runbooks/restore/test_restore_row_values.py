"""Tests of removing row values from MySQL's error messages."""

import pytest

from steps.backups.loading.row_values import without_row_values


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("1062 (23000): Duplicate entry 'ann' for key 't.u'", "1062 (23000): Duplicate entry '...' for key 't.u'"),
        ("Duplicate entry 'a' for key 'ann'\nb' for key 't.u'", "Duplicate entry '...' for key 't.u'"),
        ("Duplicate entry 'a; ann' for key 't.u'", "Duplicate entry '...'"),
        (
            "Incorrect date value: 'ann' for column 'd' at row 1 (1292); Duplicate entry 'bob' for key 't.u' (1062)",
            "Incorrect date value: '...' for column 'd' at row 1",
        ),
        ("Truncated incorrect DOUBLE value: 'ann' (1292)", "Truncated incorrect DOUBLE value: '...'"),
        ("Invalid utf8mb4 character string: 'ann' (1300)", "Invalid utf8mb4 character string: '...'"),
        ("Table has no partition for value -4711 (1526)", "Table has no partition for value ..."),
    ],
)
def test_row_values_are_removed(message, expected):
    assert without_row_values(message) == expected


@pytest.mark.parametrize(
    "message", ["Invalid default value for 'd'", "Data truncated for column 'value' at row 1", "Unknown table 'a.t'"]
)
def test_message_without_row_values_is_unchanged(message):
    assert without_row_values(message) == message
