"""The state of a game day, saved in the bucket so that a restarted step can resume."""

import json
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from typing import Any

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.clients.s3.run_folder import run_folder
from steps.runbooks.game_day.plan import Entry

FILE = "game-day.json"
SCHEMA = 1


@dataclass
class SteadyCheck:
    """The result of waiting for a steady state before a drill or after the last one.

    Attributes:
        at: Time of the last check, in ISO 8601 format.
        waited_seconds: Time until the cluster was steady or the wait ended.
        seen: Summary of the state of the group and the Routers.
        lacking: Reasons why the cluster was not steady at the last check.
    """

    at: str
    steady: bool
    waited_seconds: float
    seen: str
    lacking: list[str] = field(default_factory=list)


@dataclass
class DrillRun:
    """The Workflow of one drill.

    Attributes:
        phase: Last observed Workflow phase.
        message: The reason why the Workflow has failed or was stopped, or else its status message.
        report: Bucket key of the drill's report.json. Empty if there is no report.
        page: Bucket key of the drill's report.html.
    """

    run: str
    uid: str
    phase: str = ""
    message: str = ""
    report: str = ""
    page: str = ""


@dataclass
class State:
    """The progress of a game day. Times are in ISO 8601 format.

    Attributes:
        game_day: Name of the game day's workflow.
        looks: Steady-state checks, keyed by the number of the preceding drill. The check before the first drill is 0.
        children: The drills' runs, keyed by drill number, starting at 1.
        stopped: Reason why the game day ended before its last drill, if it did.
        ended_at: Empty while the game day is running.
        cluster_uid: Distinguishes clusters with the same name in the history.
    """

    game_day: str
    namespace: str
    cluster: str
    started_at: str
    entries: list[Entry]
    looks: dict[int, SteadyCheck] = field(default_factory=dict)
    children: dict[int, DrillRun] = field(default_factory=dict)
    stopped: str = ""
    ended_at: str = ""
    cluster_uid: str = ""


def now() -> str:
    """Return the current UTC time in ISO 8601 format."""
    return datetime.now(UTC).isoformat(timespec="seconds")


def folder(game_day: str) -> str:
    """Return the game day's folder in the bucket."""
    return run_folder() or f"runs/{game_day}"


def to_json(state: State) -> bytes:
    return (json.dumps({"schema": SCHEMA, **asdict(state)}, indent=1) + "\n").encode()


def from_json(content: bytes) -> State:
    values: dict[str, Any] = json.loads(content)
    values.pop("schema")
    values["entries"] = [Entry(**fields) for fields in values["entries"]]
    values["looks"] = {int(number): SteadyCheck(**fields) for number, fields in values["looks"].items()}
    values["children"] = {int(number): DrillRun(**fields) for number, fields in values["children"].items()}
    return State(**values)


def load(bucket: Bucket, game_day: str) -> State | None:
    """Read a game day's state from the bucket, or return None if it has not been saved."""
    try:
        return from_json(bucket.get(f"{folder(game_day)}/{FILE}"))
    except ObjectNotFound:
        return None


def save(bucket: Bucket, state: State) -> None:
    bucket.put(f"{folder(state.game_day)}/{FILE}", to_json(state))
