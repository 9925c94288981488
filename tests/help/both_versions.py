"""The rule that selects the tests that CI runs on MySQL 8.4 as well as on 9.7."""

import re

SUBJECTS = re.compile(r"binlog|backup|restore|recover|undo|repair")


def runs_on_both_versions(item):
    """Return whether a test's path, or its parameter `runbook`, names one of `SUBJECTS`."""
    path = item.nodeid.partition("::")[0]
    runbook = item.callspec.params.get("runbook", "") if hasattr(item, "callspec") else ""
    return bool(SUBJECTS.search(f"{path} {runbook}"))
