"""A pytest plugin that limits folders to the quick tier, and runs the unit tests first."""

import pytest

from tests.help.programs.needed_programs import PROGRAMS, find
from tests.help.suite.selection import NOT_QUICK


def has_own_selection(config):
    return any(config.getoption(name, None) for name in ("markexpr", "keyword", "lf", "all_tiers"))


class DefaultTier:
    def __init__(self):
        self.left_out = []

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(self, session, config, items):
        selected = []
        for item in items:
            is_named = session.isinitpath(item.path)
            is_quick = not any(item.get_closest_marker(name) for name in NOT_QUICK)
            if is_named or is_quick:
                selected.append(item)
            else:
                self.left_out.append(item)
        items[:] = selected
        if self.left_out:
            config.hook.pytest_deselected(items=self.left_out)
        result = yield  # The suites sort their own tests.
        items.sort(key=_needs_programs)
        return result

    def pytest_report_collectionfinish(self, items):
        lines = []
        if self.left_out:
            lines.append("Only the quick tier is selected. For other tests, name their file or add --all-tiers.")
        missing = [program for program in PROGRAMS if not find(program)]
        if missing and any(map(_needs_programs, items)):
            lines.append(f"Missing programs: {', '.join(missing)}. Run `make programs` to install them.")
        return lines


def _needs_programs(item):
    return not item.nodeid.startswith("tests/unit/")
