"""Tests of what delete-cluster, ttl and reap may remove. The clusters have no servers."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.clients.kube.pods import name_of
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.policy.expiry import DELETING, EXPIRES, TEMPORARY, check_ttl, expiry_of, set_expiry
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.core.errors import BadParameters, Refused
from steps.runbooks.delete_cluster.step import delete_cluster
from steps.runbooks.reap.expired_clusters import due_deletions
from tests.help.local.apiserver import object_of

CLAIMS = "persistentvolumeclaims"
LATER = datetime.now(UTC) + timedelta(days=1)
SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@pytest.fixture
def kube(own_api):
    with own_api.connect() as client:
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
    assert names(kube) == before - {"copy"} and not due_deletions(kube, [], LATER)


@pytest.mark.parametrize("kind", ["temporary", "permanent"])
def test_only_a_person_finishes_the_deletion_of_a_permanent_cluster(kube, kind):
    add_claim(kube, "datadir-copy-0", "copy", **{DELETING: kind})
    assert list(due_deletions(kube, [], LATER)) == ["copy"] * (kind == "temporary")
    if kind == "permanent":
        with pytest.raises(Refused, match="created with ttl"):
            delete(kube, "webhook")
    delete(kube, "expiry" if kind == "temporary" else "submit")
    assert not kube.all(CLAIMS)


def test_only_a_cluster_that_was_created_with_a_ttl_expires(kube):
    temporary, permanent = add_cluster(kube, ttl="1h"), add_cluster(kube, "db")
    production = add_cluster(kube, "shop", ttl="1h", environment="production")
    kube.annotate("innodbclusters", "db", {key: temporary.annotations[key] for key in (TEMPORARY, EXPIRES)})
    assert list(due_deletions(kube, kube.clusters(), LATER)) == ["copy"]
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
