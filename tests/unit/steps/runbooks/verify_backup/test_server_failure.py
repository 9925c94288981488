"""Tests of the decision between a failed scratch server and a damaged backup."""

from types import SimpleNamespace

import mysql.connector
import pytest

from steps.backups.loading.chunk_stream import DamagedChunk
from steps.backups.physical.seeding.recipient import CloneFailed
from steps.core.errors import Incomplete, StepError, Temporary
from steps.orchestration.verification.server_failure import Failure, TableCrash, server_failure


def caused_by(number):
    error = StepError("The disk is full")
    error.__cause__ = mysql.connector.Error(errno=number)
    return error


def lacking(objects):
    return Incomplete("", SimpleNamespace(missing_objects=objects))


def exited(code, reason="Error"):
    status = {"name": "mysql", "restartCount": 1, "lastState": {"terminated": {"exitCode": code, "reason": reason}}}
    return {"pods": [{"metadata": {}, "status": {"containerStatuses": [status]}}]}


@pytest.mark.parametrize(
    ("error", "evidence", "expected"),
    [
        (caused_by(1114), {}, Failure.DISK),
        (caused_by(1041), {}, Failure.MEMORY),
        (caused_by(1064), {}, None),
        (CloneFailed("", 3873), {}, Failure.DISK),
        (CloneFailed("", 1158), {}, Failure.INTERRUPTED),
        (lacking("index a"), {"raised": [1878]}, Failure.DISK),
        (lacking("index a,member b"), {"raised": [1062]}, None),
        (lacking("member b"), {}, Failure.INTERRUPTED),
        (DamagedChunk(""), {"raised": [1158], **exited(137, "OOMKilled")}, None),
        (Temporary(""), exited(137, "OOMKilled"), Failure.MEMORY),
        (TableCrash(""), exited(137, "OOMKilled"), Failure.MEMORY),
        (TableCrash(""), {}, Failure.INTERRUPTED),
        (TableCrash(""), exited(2), None),
    ],
)
def test_only_failures_of_the_server_excuse_a_backup(error, evidence, expected):
    assert server_failure(error, **evidence) is expected
