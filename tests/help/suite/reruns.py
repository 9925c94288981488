"""Gives a retried test new module fixtures."""

from __future__ import annotations

import sys
import traceback

import pytest
from pytest_rerunfailures import suspended_finalizers


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Tear down the module's fixtures before a test is retried, so that they are created again.

    The retry plugin would reuse the fixtures. A retry that uses a shared API server would then always fail, because the
    objects from the first attempt still exist.
    """
    module = item.getparent(pytest.Module)
    if getattr(item, "execution_count", 1) < 2 or module is None:
        return
    state = item.session._setupstate
    state.stack = {**suspended_finalizers, **state.stack}
    suspended_finalizers.clear()
    try:
        state.teardown_exact(module.parent)  # type: ignore[arg-type]
    except (Exception, pytest.fail.Exception):
        # Print the error instead of raising it, so that a failed teardown of the first attempt does not fail the retry.
        # pytest runs all finalizers before it raises a teardown error, so no cleanup is skipped.
        traceback.print_exc(file=sys.stderr)
