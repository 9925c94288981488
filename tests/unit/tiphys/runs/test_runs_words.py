"""Tests of progress messages that are shown while waiting for a run."""

import io
import json
from collections.abc import Iterator
from typing import Any

import pytest
from rich.console import Console

from steps.clients.kube.errors import NotFound, Unreachable
from tests.help.tiphys.run_nodes import STEPS, run
from tiphys.runs import following, step_messages
from tiphys.runs.following import tree
from tiphys.runs.log_lines import newest

WHY = 'container initmysql is waiting: ImagePullBackOff Back-off pulling image "x.test/mysql:9.7.4"'
MISSING = "members: no primary, 0 of 3 ONLINE; server pods: 0 of 3; routers ready: 0 of 1 (0 pods)"


def line(event: str, **fields: Any) -> str:
    return json.dumps({"time": "2026-11-21T12:00:00+00:00", "event": event, "workflow": "wf", "step": "s", **fields})


WAITING = line("condition-unmet", goal="demo: 3 members", missing=MISSING, seconds=0.4)
STUCK = line("pod-stuck", pod="demo-0", why=WHY)
PROGRESS = [
    line("progress-reported", what="rows", percent=p, rate=5, unit="rows", eta_seconds=9) for p in (10.0, 11.0, 12.0)
]

EXECUTOR = 'time="2026-11-21T12:00:00.000Z" level=info msg="capturing logs" argo=true'


class Fake:
    """A fake cluster with one run and its pod logs. Each read returns the run's next state."""

    namespace = "tiphys"

    def __init__(self, *states: dict[str, Any], logs: dict[str, list[list[str]]], pod: dict[str, Any] | None = None):
        self.states, self.logs, self.pod = list(states), logs, pod
        self.asked: list[str] = []

    def workflow(self, name: str) -> dict[str, Any]:
        return self.states.pop(0) if len(self.states) > 1 else self.states[0]

    def pod_log(self, pod: str, *, follow: bool = False, tail: int | None = None) -> Iterator[str]:
        self.asked.append(pod)
        left = self.logs.get(pod)
        if not left:
            raise NotFound(pod)
        yield from (left.pop(0) if len(left) > 1 else left[0])[-(tail or 0) :]

    def call(self, method: str, path: str) -> dict[str, Any]:
        self.asked.append(path)
        assert self.pod is not None
        return self.pod

    def all(self, resource, labels=""):
        return []


def test_latest_step_message_is_summarized() -> None:
    waits, stuck = newest([EXECUTOR, WAITING]), newest([WAITING, STUCK])
    assert waits is not None and waits.text == f"waiting: {MISSING}"
    assert stuck is not None and stuck.text == f"pod demo-0: {WHY}"
    assert newest([EXECUTOR]) is None and newest([]) is None


def test_a_wait_is_named_once() -> None:
    assert newest(['{"event": "waiting", "missing": "waiting for the sidecar"}']).text == "waiting: the sidecar"


def test_a_step_that_cannot_reach_s3_is_waiting() -> None:
    line = '{"event": "s3-request-retried", "failed_attempts": 2, "reason": "S3 bucket b: cannot list"}'
    assert newest([line]) == ("waits", "retrying: S3 bucket b: cannot list")


def test_game_day_message_names_the_current_drill_step() -> None:
    line = '{"event": "drill-running", "number": 3, "run": "day-03-crash", "at": "drill-preflight", "seconds": 5}'
    assert newest([line]) == ("waits", "day-03-crash: drill-preflight")


def test_long_wait_reason_wraps_at_80_columns() -> None:
    workflow = run(STEPS, {"id": "deploy", "phase": "Running", "boundaryID": "wf"})
    console = Console(width=80, record=True, file=io.StringIO())
    latest = newest([STUCK])
    assert latest is not None
    console.print(tree(workflow, {"deploy": latest.text}, 77, messages={}, verbose=True))
    text = console.export_text()
    assert max(map(len, text.splitlines())) <= 77
    whole = "".join(word for word in text.split() if word not in "│├──└")
    assert WHY.replace(" ", "") in whole, text


def followed(cluster: Fake, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> list[str]:
    monkeypatch.setattr(following, "POLL_SECONDS", 0.001)
    following.follow(cluster, "wf", timeout=120)  # type: ignore[arg-type]
    return [text.partition(" ")[2] for text in capsys.readouterr().err.splitlines()]


def test_non_terminal_output_has_one_line_per_change(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(step_messages, "ASK_SECONDS", 0.0)
    running = run(STEPS, {"id": "deploy", "phase": "Running", "boundaryID": "wf"})
    done = run({**STEPS, "phase": "Succeeded"}, {"id": "deploy", "boundaryID": "wf"}, phase="Succeeded")
    states = [[WAITING], [WAITING], [WAITING, STUCK], [line("plan-made", a=1)], *[[item] for item in PROGRESS]]
    cluster = Fake(*[running] * 9, done, logs={"wf--deploy": states})
    lines = followed(cluster, monkeypatch, capsys)
    assert [item for item in lines if item.startswith("deploy: ")] == [
        f"deploy: waiting: {MISSING}",
        f"deploy: pod demo-0: {WHY}",
        "deploy: rows █········· 10% 5 rows/s ETA 9s",
    ]


def test_recurring_pending_reason_is_printed_once(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    node = {"id": "deploy", "phase": "Pending", "boundaryID": "wf"}
    pull, wait = (run(STEPS, {**node, "message": text}) for text in ("ErrImagePull: x", "ImagePullBackOff: x"))
    done = run({**STEPS, "phase": "Succeeded"}, {"id": "deploy", "boundaryID": "wf"}, phase="Succeeded")
    lines = followed(Fake(pull, wait, pull, wait, done, logs={}), monkeypatch, capsys)
    assert [item for item in lines if "Pending" in item] == [
        "deploy Pending: ErrImagePull: x",
        "deploy Pending: ImagePullBackOff: x",
    ]


def test_pod_that_cannot_start_shows_the_reason(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(step_messages, "ASK_SECONDS", 0.0)
    waiting = {"reason": "ImagePullBackOff", "message": 'Back-off pulling image "argoexec"'}
    status = {"phase": "Pending", "initContainerStatuses": [{"name": "init", "state": {"waiting": waiting}}]}
    held = run(STEPS, {"id": "deploy", "phase": "Pending", "boundaryID": "wf", "message": "PodInitializing"})
    done = run({**STEPS, "phase": "Succeeded"}, {"id": "deploy", "boundaryID": "wf"}, phase="Succeeded")
    cluster = Fake(held, held, held, done, logs={}, pod={"metadata": {"name": "p"}, "status": status})
    lines = followed(cluster, monkeypatch, capsys)
    assert (
        lines.count('deploy Pending: container init is waiting: ImagePullBackOff Back-off pulling image "argoexec"')
        == 1
    )


def test_pod_log_requests_are_rate_limited(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(step_messages, "ASK_SECONDS", 3600.0)
    running = run(STEPS, {"id": "deploy", "phase": "Running", "boundaryID": "wf"})
    done = run({**STEPS, "phase": "Succeeded"}, {"id": "deploy", "boundaryID": "wf"}, phase="Succeeded")
    cluster = Fake(*[running] * 50, done, logs={"wf--deploy": [[WAITING]]})
    followed(cluster, monkeypatch, capsys)
    assert cluster.asked == ["wf--deploy"]


@pytest.mark.parametrize("outage_seconds", [330, 3600])
def test_wait_outlasts_an_outage_of_the_api_server_or_says_how_to_continue(outage_seconds, fast_clock):
    class Away(Fake):
        def workflow(self, name):
            if 0 < fast_clock.skipped < outage_seconds:
                raise Unreachable("the API server does not respond")
            return super().workflow(name)

    ended = run({**STEPS, "phase": "Succeeded"}, phase="Succeeded")
    cluster = Away(run(STEPS), ended, logs={})
    if outage_seconds < 3600:
        assert following.follow(cluster, "wf", timeout=None) == ended
    else:
        with pytest.raises(Unreachable, match="continues in the cluster. Follow it with `tiphys wait wf -n tiphys`"):
            following.follow(cluster, "wf", timeout=None)
