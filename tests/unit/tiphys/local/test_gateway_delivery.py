"""Tests of rate limits, retries and dead-letter settings for the delivery of accepted events."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from sensors.runbooks import sensor
from tests.help.local.gateway import DRILL
from tiphys.local.events.check import check
from tiphys.local.events.delivery import Backoff, RateLimiter
from tiphys.local.events.store import Store


def test_rate_limiter_allows_a_burst_of_eleven_after_idle_time() -> None:
    limiter, now = RateLimiter.of({"requestsPerUnit": 2, "unit": "Minute"}), 1000.0
    assert [limiter.wait(now) for _ in range(3)] == [0, 30, 60]
    now += 10_000
    assert [limiter.wait(now) for _ in range(13)] == [0] * 11 + [30, 60]
    assert RateLimiter.of({"requestsPerUnit": 4}).wait(now) == 0


def test_retry_delays_grow_by_the_backoff_factor() -> None:
    backoff = Backoff.of({"steps": 4, "duration": "500ms", "factor": 2, "jitter": 0})
    assert list(backoff.pauses()) == [0.5, 1, 2]
    assert Backoff.of({"duration": 2_000_000_000, "jitter": 0}).pause == 2, "a number is nanoseconds"
    assert len(list(Backoff.of({}).pauses())) == 4 and list(Backoff.of(None).pauses()) == []
    assert all(0.5 <= pause <= 1 for pause in Backoff.of({"steps": 9, "duration": "500ms"}).pauses())


@pytest.mark.parametrize(
    ("path", "change"),
    [
        (".rateLimit.requestsPerUnit", {"rateLimit": {"requestsPerUnit": 0}}),
        (".rateLimit.requestsPerUnit", {"rateLimit": {"unit": "Hour"}}),
        (".rateLimit.unit", {"rateLimit": {"unit": "Day", "requestsPerUnit": 1}}),
        (".retryStrategy", {"retryStrategy": {"duration": "soon"}}),
        (".retryStrategy", {"retryStrategy": {"factor": "x"}}),
        (".retryStrategy.cap", {"retryStrategy": {"cap": "1m"}}),
        (".dlqTrigger", {"atLeastOnce": False}),
        (".dlqTrigger.rateLimit", {"dlqTrigger": {"rateLimit": {}}}),
        (".dlqTrigger.template.k8s.source.resource.kind", {"dlqTrigger": {"atLeastOnce": True}}),
    ],
)
def test_unsupported_delivery_setting_is_reported_with_its_path(path: str, change: dict[str, Any]) -> None:
    wanted = sensor([DRILL])
    assert check(wanted) == []
    wanted["spec"]["triggers"][0].update(change)
    assert any(fault.startswith(f"spec.triggers[0]{path}:") for fault in check(wanted)), check(wanted)


async def test_store_of_an_older_version_is_migrated(tmp_path: Path) -> None:
    path = tmp_path / "events.sqlite"
    with closing(sqlite3.connect(path)) as old:
        old.execute(
            "CREATE TABLE accepted (id INTEGER PRIMARY KEY, namespace TEXT NOT NULL, name TEXT NOT NULL, "
            "fingerprint TEXT NOT NULL, workflow TEXT NOT NULL, accepted REAL NOT NULL, created REAL, "
            "UNIQUE (namespace, name))"
        )
        row = ("tiphys", "a", "f", json.dumps({"metadata": {"name": "a"}}), 9e9)
        old.execute("INSERT INTO accepted (namespace, name, fingerprint, workflow, accepted) VALUES (?,?,?,?,?)", row)
        old.commit()
    store = Store(path)
    (delivery,) = store.waiting()
    await store.close()
    assert (delivery.workflow["metadata"]["name"], delivery.dead_letter, delivery.delivery) == ("a", None, {})
