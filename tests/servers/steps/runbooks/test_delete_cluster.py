"""Tests of what delete-cluster, ttl and reap may remove. The clusters have no servers."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.scratch import cluster as scratch
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.destruction.deletion_record import DeletionRecord, read_record, write_record
from steps.cluster.locks.journal import JOURNAL_CONFIGMAP
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import MASKED_ANNOTATION
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.expiry import (
    EXPIRES,
    TEMPORARY,
    check_ttl,
    end_expiry_of_production,
    expiry_of,
    set_expiry,
)
from steps.cluster.model.policy.masked import require_unmasked
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.cluster.model.spec.taken_names import require_free_names
from steps.core.errors import BadParameters, Incomplete, Refused
from steps.runbooks.delete_cluster.step import delete_cluster
from steps.runbooks.postpone_expiry.step import postpone_expiry
from steps.runbooks.reap.expired_clusters import due_deletions
from steps.runbooks.reap.outdated_records import withdraw_deletions
from tests.help.local.apiserver import object_of

CLAIMS = "persistentvolumeclaims"
LATER = datetime.now(UTC) + timedelta(days=1)
SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@pytest.fixture
def kube(own_api):
    with own_api.connect() as client:
        client.create("configmaps", object_of("ConfigMap", JOURNAL_CONFIGMAP))
        yield client


def add_claim(kube, name, cluster, **labels):
    kube.create(CLAIMS, object_of("PersistentVolumeClaim", name, labels={CLUSTER_LABEL: cluster, **labels}, spec=SPEC))


def add_cluster(kube, name="copy", ttl="", **request):
    kube.create("secrets", root_secret(name, "password"))
    cluster = Cluster(kube.create("innodbclusters", new_cluster(name, ClusterRequest(1, 0, **request))))
    add_claim(kube, f"datadir-{name}-0", name)
    if ttl:
        set_expiry(kube, cluster, ttl)
    return kube.cluster(name)


def delete(kube, trigger="submit", **options):
    run = object_of("Workflow", "run", "argoproj.io/v1alpha1", labels={"tiphys.dev/trigger": trigger}, spec={})
    kube.create("workflows", run)
    values = {"make_backup": False, "accept": "applications", "dry_run": False} | options
    try:
        return delete_cluster.call(namespace=kube.namespace, cluster="copy", workflow="run", **values).summary
    finally:
        kube.delete("workflows", "run")


def names(kube):
    return {name_of(each) for kind in ("innodbclusters", CLAIMS, "secrets") for each in kube.all(kind)}


def test_only_the_objects_of_the_cluster_are_deleted(kube):
    add_cluster(kube, "copy-2")
    add_claim(kube, "datadir-copy-1", "another")
    add_claim(kube, "keyring", "copy")
    others = names(kube)
    add_cluster(kube)
    assert "Deleted copy with 1 volume and 1 Secret" in delete(kube) and names(kube) == others
    assert "Nothing was changed" in delete(kube)


def test_refusals_delete_nothing(kube):
    add_cluster(kube)
    before = names(kube)
    for options, message in [
        ({"accept": None}, "it is unknown whether applications use copy"),
        ({"make_backup": None}, "the last backup was not taken"),
        ({"trigger": "webhook"}, "only a cluster that was created with ttl"),
    ]:
        with pytest.raises(Refused, match=message):
            delete(kube, **options)
    kube.annotate("innodbclusters", "copy", {"meta.helm.sh/release-name": "db"})
    kube.label("innodbclusters", "copy", {"tiphys.dev/enviroment": "prod"})
    with pytest.raises(Refused, match="production or protected.*Helm"):
        delete(kube)
    assert names(kube) == before
    kube.delete("innodbclusters", "copy")
    with pytest.raises(Refused, match="deleted without this runbook"):
        delete(kube)
    assert names(kube) == before - {"copy"}


def record_deletion(kube, **record):
    add_claim(kube, "datadir-copy-0", "copy")
    write_record(kube, list(map(Meta, kube.all(CLAIMS))), DeletionRecord(uid="earlier", **record))


def declare_production(kube):
    entry = "labels: {tiphys.dev/environment: production}"
    kube.create("configmaps", object_of("ConfigMap", "tiphys-clusters", data={"copy": entry}))


def test_loss_that_an_earlier_run_was_told_to_accept_must_be_accepted_again(kube):
    record_deletion(kube, was_temporary=False)
    with pytest.raises(Refused, match="created with ttl"):
        delete(kube, "webhook")
    with pytest.raises(Refused, match="needs make-backup=false"):
        delete(kube, make_backup=None)
    assert kube.all(CLAIMS)
    delete(kube)
    assert not kube.all(CLAIMS)


def test_deletion_of_a_temporary_cluster_is_finished_unless_it_is_declared_as_production(kube):
    record_deletion(kube, was_temporary=True)
    declare_production(kube)
    with pytest.raises(Refused, match="tiphys.dev/environment=production"):
        delete(kube, "webhook", make_backup=None)
    kube.delete("configmaps", "tiphys-clusters")
    delete(kube, "webhook", make_backup=None)
    assert not kube.all(CLAIMS)


def test_label_of_release_0_10_proves_nothing(kube):
    add_claim(kube, "datadir-copy-0", "copy", **{"tiphys.dev/deleting": "temporary"})
    with pytest.raises(Refused, match="deleted without this runbook"):
        delete(kube, "expiry")
    assert kube.all(CLAIMS)


def test_record_ends_when_a_sync_creates_the_cluster_again(kube):
    record_deletion(kube, was_temporary=True)
    withdraw_deletions(kube)
    assert read_record(ClusterHandle(kube, "copy"))
    kube.create("innodbclusters", new_cluster("copy", ClusterRequest(1, 0)))
    withdraw_deletions(kube)
    assert read_record(ClusterHandle(kube, "copy")) is None


def test_declared_production_ends_the_expiry_for_good(kube):
    cluster = add_cluster(kube, ttl="1h")
    declare_production(kube)
    end_expiry_of_production(kube, with_declared(kube, cluster))
    kube.delete("configmaps", "tiphys-clusters")
    assert not due_deletions(kube.clusters(), LATER)


@pytest.mark.parametrize("runbook", ["postpone-expiry", "delete-cluster"])
def test_run_that_calls_a_cluster_permanent_makes_it_so(kube, runbook):
    add_cluster(kube, ttl="1h")
    kube.label("innodbclusters", "copy", {"tiphys.dev/environment": "production"})
    with pytest.raises(Refused, match="permanent|production"):
        if runbook == "delete-cluster":
            delete(kube)
        else:
            postpone_expiry.call(namespace=kube.namespace, cluster="copy", ttl="8h")
    kube.label("innodbclusters", "copy", {"tiphys.dev/environment": None})
    assert not due_deletions(kube.clusters(), LATER)


def test_unmasked_rows_are_refused_while_the_volumes_have_the_mark(kube):
    cluster = add_cluster(kube)
    kube.annotate(CLAIMS, "datadir-copy-0", {MASKED_ANNOTATION: "masks"})
    with pytest.raises(Refused, match="still marked as masked") as caught:
        require_unmasked(kube, cluster)
    assert caught.value.advice[0].manual.endswith(f"pvc datadir-copy-0 -n {kube.namespace} {MASKED_ANNOTATION}-")
    kube.annotate(CLAIMS, "datadir-copy-0", {MASKED_ANNOTATION: None})
    require_unmasked(kube, cluster)


def test_finalizer_of_another_tool_is_named(kube, fast_clock):
    add_cluster(kube)
    kube.patch(CLAIMS, "datadir-copy-0", {"metadata": {"finalizers": ["example.com/snapshot"]}})
    cause = "the finalizer example.com/snapshot holds PVC datadir-copy-0"
    with pytest.raises(Incomplete, match=cause):
        delete(kube)
    with pytest.raises(Refused, match=cause):
        require_free_names(kube, new_cluster("copy", ClusterRequest(1, 0)))


def test_volume_with_the_name_of_a_scratch_cluster_is_not_deleted(kube):
    name = scratch.scratch_name("shop", "run")
    add_claim(kube, f"datadir-{name}-0", name)
    with pytest.raises(Refused, match="nothing records"):
        scratch.remove(kube, name, "run")
    assert kube.all(CLAIMS)


def test_only_a_cluster_that_was_created_with_a_ttl_expires(kube):
    temporary, permanent = add_cluster(kube, ttl="1h"), add_cluster(kube, "db")
    production = add_cluster(kube, "shop", ttl="1h", environment="production")
    kube.annotate("innodbclusters", "db", {key: temporary.annotations[key] for key in (TEMPORARY, EXPIRES)})
    assert list(map(name_of, due_deletions(kube.clusters(), LATER))) == ["copy"]
    assert "has not expired" in delete(kube, "expiry")
    with pytest.raises(Refused, match="only a new cluster"):
        check_ttl(kube, permanent, "1h", is_new=False)
    with pytest.raises(Refused, match="never expires"):
        check_ttl(kube, production, "1h", is_new=True)
    with pytest.raises(BadParameters, match="at most 365d"):
        check_ttl(kube, temporary, "366d", is_new=False)
    for ttl in ("2d", "1s"):
        set_expiry(kube, kube.cluster("copy"), ttl)
    assert expiry_of(kube.cluster("copy")) > LATER
