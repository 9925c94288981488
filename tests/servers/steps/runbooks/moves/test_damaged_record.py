"""Tests that a move whose record is damaged still protects its cluster."""

import shlex

import pytest

from steps.cluster.health.finding import OK, WARNING
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import ANNOTATION, DamagedMove, require_no_move
from steps.cluster.operations.repair.survey import Surveyor
from steps.core.errors import Refused
from steps.runbooks.rolling_restart.step import rolling_restart
from tests.help.runbooks.moves import call, compare, migrate

pytestmark = pytest.mark.variation


def test_damaged_record_refuses_runs_until_it_is_corrected_or_removed(sides):
    migrate()
    kube = sides.kube
    intact = kube.cluster("demo").annotations[ANNOTATION]
    kube.annotate("innodbclusters", "demo", {ANNOTATION: intact[:-20]})
    for run in (migrate, compare):
        with pytest.raises(DamagedMove):
            run()
    with pytest.raises(Refused, match=f"{ANNOTATION} of demo is damaged"):
        call(rolling_restart, allow_outage=True, dry_run=True)
    assert Surveyor(ClusterHandle(kube, "demo")).survey().servers
    finding = sides.finding()
    assert finding.severity == WARNING

    *command, cluster, _, namespace, key = shlex.split(finding.advice[0].manual.splitlines()[-1])
    assert (command, namespace, key[-1]) == (["kubectl", "annotate", "innodbcluster"], kube.namespace, "-")
    kube.annotate("innodbclusters", cluster, {key[:-1]: None})
    require_no_move(kube.cluster("demo"))

    kube.annotate("innodbclusters", "demo", {ANNOTATION: intact})
    assert sides.finding().severity == OK
