"""Tests of the encrypted part of a report."""

import os

import pytest

from steps.backups.encryption import Keyring
from steps.backups.key_policy import KEY_VARIABLE, USED_VARIABLE
from steps.backups.sealed_report import how_to_open, must_seal, open_files, seal_files
from steps.core.errors import StepError
from tests.help.backups.keys import new_key

ROWS = b"ada@example.com\n" * 20_000


@pytest.fixture
def rows(tmp_path, monkeypatch):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    path = tmp_path / "report.csv"
    path.write_bytes(ROWS)
    return path


def test_only_the_key_opens_an_unchanged_file(rows, monkeypatch):
    monkeypatch.setenv(KEY_VARIABLE, new_key())
    sealed = seal_files([rows])
    assert not rows.exists() and b"ada@" not in sealed.read_bytes()
    with pytest.raises(StepError, match="fingerprint"):
        open_files(sealed, Keyring.read({KEY_VARIABLE: new_key()}))
    assert open_files(sealed, Keyring.read(os.environ)) == [rows] and rows.read_bytes() == ROWS
    sealed.write_bytes(sealed.read_bytes()[:200_000])
    with pytest.raises(StepError, match="cannot be decrypted"):
        open_files(sealed, Keyring.read(os.environ))


def test_rows_are_left_out_if_the_key_is_missing(rows, monkeypatch):
    assert not must_seal()
    monkeypatch.setenv(USED_VARIABLE, "0123")
    assert must_seal() and seal_files([rows]) is None
    assert not list(rows.parent.iterdir()) and "left out" in how_to_open("orders")
