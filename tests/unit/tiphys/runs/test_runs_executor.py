"""Tests of separating Argo executor log lines from step log lines."""

import json
from collections.abc import Iterator

from tests.help.tiphys.run_nodes import run
from tiphys.runs.log_lines import error_in, without_executor
from tiphys.runs.logs import print_logs

# Log lines of the Argo executor 3.7.9 (logrus) and 4.1.2 (slog), in the `text` and `json` formats.
# The messages come from cmd/argoexec/commands/emissary.go in Argo Workflows.
EXECUTOR = [
    'time="2026-11-21T12:00:00.000Z" level=info msg="capturing logs" argo=true',
    'time="2026-11-21T12:00:00.000Z" level=info msg="/tmp/outputs/a -> /var/run/argo/outputs/a" argo=true',
    'time=2026-11-21T12:00:00.000Z level=INFO msg="capturing logs" argo=true',
    'time=2026-11-21T12:00:00.000Z level=INFO msg="sub-process exited" error="exit status 10" argo=true',
    '{"time":"2026-11-21T12:00:00.000Z","level":"INFO","msg":"capturing logs","argo":true}',
]
ENDED = 'time="2026-11-21T12:00:00.000Z" level=info msg="sub-process exited" argo=true error="exit status 10"'
OWN = [
    json.dumps({"event": "waiting", "missing": "members: 0 of 3"}),
    "plain text",
    'time="2026-11-21T12:00:00Z" level=info msg="of a tool that the step called"',
    'said: time="2026-11-21T12:00:00Z" level=info msg="x" argo=true',
    '{"time": "2026-11-21T12:00:00Z", "level": "INFO", "msg": "x"}',
    json.dumps({"event": "written", "argo": True, "level": "x", "msg": "y"}),
    "Error: exit status 3",
    "{",
    "",
]


def test_only_executor_lines_are_removed() -> None:
    assert list(without_executor(EXECUTOR)) == []
    assert list(without_executor(OWN)) == OWN
    both = [EXECUTOR[0], *OWN, ENDED, EXECUTOR[1], "Error: exit status 10"]
    assert list(without_executor(both)) == OWN, "the executor's final error line follows the step's exit"


def test_logs_show_only_what_the_steps_wrote() -> None:
    class Cluster:
        def workflow(self, name):
            return run({"id": name})

        def pod_log(self, pod, follow) -> Iterator[str]:
            yield from (EXECUTOR[0], "mine", ENDED)

    written = []
    print_logs(Cluster(), "wf", None, lambda _, text: written.append(text))
    assert written == ["mine"]


def test_failure_reason_is_the_steps_message_and_not_the_exit_status() -> None:
    failed = json.dumps({"event": "step-failed", "message": "no quorum: wait for a member"})
    assert error_in([failed, ENDED, EXECUTOR[1], "Error: exit status 10"]) == "no quorum: wait for a member"
