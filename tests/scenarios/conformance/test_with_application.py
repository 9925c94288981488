"""Runs every runbook that reads or changes a live cluster beside a badly behaved application.

`TIPHYS_SOAK_SEEDS` selects the seeds, such as "1,2,3". The default is 1 to 20, which together run every runbook
except those for two sites. These have their own seeded test in tests/scenarios/standby.
Run pytest with `-s` to see the figures of each run.
"""

import os

import pytest

from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.core.runbook import declarations
from tests.help.workflows.rendered_templates import built
from tests.scenarios.conformance.busy_cases import (
    LEAVE_NO_CLUSTER,
    SEEDS_FOR_ALL_CASES,
    WITH_TWO_SITES,
    WITHOUT_MYSQL,
    runbooks_of,
    share_of,
)
from tests.scenarios.conformance.busy_runs import BusyRuns
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS

ALL_SEEDS = range(1, SEEDS_FOR_ALL_CASES + 1)
SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "").replace(",", " ").split()] or ALL_SEEDS


def test_seeds_cover_every_runbook_and_each_measures_downtime():
    shares = [runbooks_of(share_of(seed)) for seed in ALL_SEEDS]
    assert set().union(*shares) == declarations().keys() - WITHOUT_MYSQL - WITH_TWO_SITES - LEAVE_NO_CLUSTER
    assert not [name for name in WITHOUT_MYSQL if declarations()[name].needs_approval]
    for share in shares:
        assert any("'globalName': 'write-downtime-seconds'" in str(built(name)) for name in share), share


@pytest.mark.soak
@pytest.mark.timeout(3 * RUN_SECONDS)
@pytest.mark.parametrize(("seed", "case"), [(seed, case) for seed in SEEDS for case in share_of(seed)])
def test_run_does_no_harm_to_the_application(backup_key, subject, seed, case):
    subject.kube.label("innodbclusters", subject.name, {JOIN_GUARD: "on"})
    runs = BusyRuns(subject, seed)
    with runs.cleanup:
        share_of(seed)[case](runs)
