"""Gives histories the folder of the shared platform, and nothing else of the helpers that use the product's code."""

import pytest

from tests.help.scenarios.schedules import postponed


@pytest.fixture(scope="module")
def home(platform):
    with postponed(platform.kube):  # `reap` and backups are moves.
        yield platform.home
