"""The nodes have the shape of a memoized resubmit on Argo 4.1.2."""

from datetime import UTC, datetime

from steps.runbooks.reap.memoized_runs import is_stuck

LATER = datetime(2026, 12, 31, 10, 5, tzinfo=UTC)


def resubmitted(retry="Succeeded", pod="Succeeded"):
    nodes = [
        {"name": "run(0)[0].work", "type": "Retry", "phase": retry},
        {"name": "run(0)[0].work(1)", "type": "Steps", "phase": "Running", "nodeFlag": {"retried": True}},
        {"name": "run(0)[0].work(1)[0].step(0)", "type": "Pod", "phase": pod, "startedAt": "2026-12-31T10:00:00Z"},
    ]
    metadata = {"labels": {"workflows.argoproj.io/resubmitted-from-workflow": "first"}}
    return {"metadata": metadata, "status": {"phase": "Running", "nodes": {each["name"]: each for each in nodes}}}


def test_only_an_idle_run_with_an_attempt_after_a_success_is_stuck():
    assert is_stuck(resubmitted(), LATER)
    assert not is_stuck(resubmitted(), LATER.replace(minute=0))
    assert not is_stuck(resubmitted(retry="Running"), LATER)
    assert not is_stuck(resubmitted(pod="Running"), LATER)
