"""Synthetic results of a backup verification that passed."""

from datetime import date
from typing import Any

from steps.backups.scratch.records import (
    DataResult,
    ObjectCounts,
    ObjectsResult,
    QueryResult,
    RestoreResult,
    ScratchTimes,
    TableResult,
    UserQuery,
    VerificationRequest,
)
from steps.orchestration.verification.verdict import Result, judge

ORDER = VerificationRequest(
    run="verify-1",
    namespace="tiphys",
    cluster="demo",
    backup="demo-20261121-030000",
    place="s3://tiphys/backups/demo-20261121-030000/",
    mode="full",
    started_at="2026-11-21T04:00:00.000+00:00",
    program="0.1.0",
    moment="2026-11-21T03:00:00+00:00",
    age_seconds=3600.0,
    rows=300,
    tables=2,
    bytes=5000,
    files=20,
    scratch="verify-demo-123456",
    max_rto=60.0,
    max_age=7200.0,
    queries_from="demo-verify-queries",
    questions=(UserQuery("day", "SELECT 1", date(2026, 11, 21)),),
)
OBJECTS = ObjectsResult(20, 5000, 0.5)
SCRATCH = ScratchTimes(ORDER.scratch, "2026-11-21T04:00:10.000+00:00", "2026-11-21T04:00:20.000+00:00", "9.7.4", 1)
RESTORATION = RestoreResult("2026-11-21T04:00:21.000+00:00", "2026-11-21T04:00:50.500+00:00", 300)
TABLES = (TableResult("s.one", 200, 200, 3, 3, 0, "OK"), TableResult("s.two", 100, 100, 1, 1, 0, "OK"))
CHECKS = DataResult(
    "2026-11-21T04:00:51.000+00:00",
    "2026-11-21T04:01:00.500+00:00",
    TABLES,
    (ObjectCounts("tables", 2, 2), ObjectCounts("views", 1, 1), ObjectCounts("events", 0, 0)),
    (QueryResult("day", "SELECT 1", "2026-11-21", "2026-11-21", "", 0.01),),
)
ALL: dict[str, Any] = {"objects": OBJECTS, "scratch": SCRATCH, "restoration": RESTORATION, "checks": CHECKS}


def judged(order: VerificationRequest = ORDER, *, stopped: bool = False, **changed: Any) -> Result:
    return judge(order, **{**ALL, **changed}, ended_at="2026-11-21T04:01:02.000+00:00", stopped=stopped)
