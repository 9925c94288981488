"""pytest plugins that list the slowest files, and write the file of `--results` for the runner.

Each line of that file is a JSON object with `outcome`, `test` and `reason`.
The outcomes `selected` and `left` have a `count` instead.
"""

import json
from collections import Counter
from pathlib import Path

import pytest

SLOWEST_FILES = 5
MISSING_FEATURE = "needs a feature of MySQL"
"""The start of the reason for a skip that the MySQL version causes. The runner does not limit these skips."""


def _write(path, **fields):
    if path:
        with Path(path).open("a") as file:
            file.write(json.dumps(fields) + "\n")


class SelectionCount:
    """Counts the selected tests, and those that are left to `make test-all`."""

    def __init__(self, path):
        self.path = path

    def pytest_deselected(self, items):
        markers = [{marker.name for marker in item.iter_markers()} for item in items]
        in_test_all = [each for each in markers if each.isdisjoint({"soak", "kubernetes"})]
        left = [each for each in in_test_all if each & {"slow", "variation"}]
        _write(self.path, outcome="left", count=len(left))

    def pytest_collection_finish(self, session):
        _write(self.path, outcome="selected", count=len(session.items))


class Results:
    def __init__(self, path):
        self.path = path
        self.running = set()
        self.seconds = Counter()

    def pytest_runtest_logstart(self, nodeid):
        self.running.add(nodeid)

    def pytest_runtest_logfinish(self, nodeid):
        self.running.discard(nodeid)

    def pytest_runtest_logreport(self, report):
        self.seconds[report.fspath] += report.duration
        if report.when == "call" or not report.passed:
            outcome = "passed" if report.skipped and hasattr(report, "wasxfail") else report.outcome
            _write(self.path, outcome=outcome, test=report.nodeid, reason=_reason(report))

    def pytest_collectreport(self, report):
        if not report.passed:
            _write(self.path, outcome=report.outcome, test=report.nodeid, reason=_reason(report))

    @pytest.hookimpl(wrapper=True)
    def pytest_report_teststatus(self):
        """Print no dots if the runner shows the progress."""
        category, letter, word = yield
        return category, "" if self.path else letter, word

    def pytest_terminal_summary(self, terminalreporter):
        for test in sorted(self.running):
            terminalreporter.line(f"Interrupted during {test}")
        if len(self.seconds) > 1:
            terminalreporter.line("Slowest files:")
            for file, seconds in self.seconds.most_common(SLOWEST_FILES):
                terminalreporter.line(f"{seconds:5.0f} s {file.removeprefix('tests/')}")


def _reason(report):
    """Return the reason for a skip, or the location and the message of a failure, on one line."""
    if isinstance(report.longrepr, tuple):
        text = report.longrepr[2].removeprefix("Skipped: ")
    elif crash := getattr(report.longrepr, "reprcrash", None):
        text = f"{Path(crash.path).name}:{crash.lineno}: {crash.message}"
    else:
        text = report.longreprtext
    return " ".join(text.split())[:500]
