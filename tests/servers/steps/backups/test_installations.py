"""Tests of installations that share a bucket, a namespace name and a cluster name."""

import base64
import itertools
import json
import os
from contextlib import closing
from datetime import timedelta
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.recovery_plan import RecoveryTarget
from steps.backups.catalog.earlier_clusters import release_earlier
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.catalog.origin import origin_fields
from steps.backups.pruning.record import record_key
from steps.backups.recovery.target import find_plan
from steps.clients.kube import installation
from steps.clients.kube.api import KubeApi
from steps.clients.kube.errors import Forbidden
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.resource import Cluster
from steps.core import own_pod
from steps.core.errors import BadParameters, Refused
from steps.runbooks.prune_backups.step import ANNOTATION, prune_backups
from tests.help.cluster.installation import US, in_our_pod
from tests.help.s3.faults import bucket_of
from tests.help.s3.pieces import GeneratedArchive
from tests.help.s3.shared_bucket import NOW, PREFIX, name_of, prefixed, put_backup
from tiphys.runs.backups import decisions

NUMBERS = itertools.count()
THEM = installation.fingerprint(b"their CA")
OURS, TWIN = (US + installation.fingerprint(uid) for uid in (b"our namespace", b"their namespace"))
"""Two installations that share a CA. Up to 0.10.0, both had the ID `US`."""
OUR_GROUP, THEIR_GROUP = (f"{digit * 8}-0000-0000-0000-000000000000:1" for digit in "12")
ONE = "keep-last=1 keep-daily=0 keep-weekly=0 keep-monthly=0"


@pytest.fixture(autouse=True)
def certificate():
    with in_our_pod():
        yield


@pytest.fixture
def root(faulty):
    with closing(bucket_of(faulty[0].environment())) as server:
        bucket = server.root(f"installations-{next(NUMBERS)}")
        bucket.client.create_bucket(Bucket=bucket.name)
        yield bucket


@pytest.fixture
def team(root):
    return prefixed(root)


@pytest.fixture
def age(faulty, root):
    """A function that makes all objects 100 days old."""

    def make_older():
        for path in (faulty[0].objects / root.name).rglob("*"):
            os.utime(path, ((NOW - timedelta(days=100)).timestamp(),) * 2)

    return make_older


@pytest.fixture
def prune(monkeypatch, tmp_path):
    """A function that runs the step. The cluster does not exist if `annotation` is None."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))

    def run(bucket, annotation=ONE, dry_run=False, **parameters):
        metadata = {"name": "demo", "creationTimestamp": NOW.isoformat(), "annotations": {ANNOTATION: annotation}}
        cluster = None if annotation is None else Cluster({"metadata": metadata})
        kube = SimpleNamespace(find=lambda *_: None, find_cluster=lambda _: cluster)
        monkeypatch.setattr(client, "connect", lambda _: kube)
        monkeypatch.setattr(Bucket, "from_environment", lambda **_: bucket)
        monkeypatch.setattr(bucket, "close", lambda: None)
        return prune_backups.call(namespace="tiphys", cluster="demo", dry_run=dry_run, **parameters)

    return run


def names(bucket):
    return set(bucket.own.folders("backups/"))


def archive(bucket, days, owner):
    """Store a history of `demo` that is `days` old and has one backup. Return the history and the backup's name."""
    generated = GeneratedArchive(bucket, cluster="demo", days=days).add(4)
    return generated, generated.back_up(3, owner)


def latest(bucket):
    return find_backup(bucket, "latest", "demo", "tiphys").prefix.split("/")[1]


def recovery(bucket, kube=None, into=""):
    plan = find_plan(bucket, "latest", "demo", "tiphys", RecoveryTarget(), kube, location=None, into=into)
    return plan.backup.name, plan.archive.history.name


def test_kubeconfig_and_pod_give_the_same_id(tmp_path):
    assert installation.installation_id() == US
    (tmp_path / "ca.crt").write_text("our CA")
    for ca in (
        {"certificate-authority": "ca.crt"},
        {"certificate-authority-data": base64.b64encode(b"our CA").decode()},
    ):
        contexts = [{"name": name, "context": {"cluster": name}} for name in "ab"]
        clusters = [{"name": "a", "cluster": {}}, {"name": "b", "cluster": ca}]
        for current, expected in (("a", ""), ("b", US)):
            document = {"current-context": current, "contexts": contexts, "clusters": clusters}
            (tmp_path / "config").write_text(json.dumps(document))
            assert installation.configured_id(str(tmp_path / "config")) == expected


@pytest.mark.quick_cases("same location-", "same location-81533eba56ba")
@pytest.mark.parametrize("owner", ["", THEM])
@pytest.mark.parametrize("bucket", ["outside our prefix", "same location"])
def test_nothing_of_another_installation_is_deleted(root, team, age, prune, owner, bucket):
    ours = team if bucket == "outside our prefix" else root
    archive(root, 200, owner)
    for days in (9, 0.5):
        put_backup(root, days, owner=owner)
    fields = {"dumper": "tiphys 1", "tiphysNamespace": "tiphys", "tiphysOwner": owner}
    root.put(f"backups/{name_of(20)}/@.json", json.dumps(fields).encode())
    root.put(f"verifications/{name_of(300)}/v.json", b'{"namespace": "tiphys"}')
    half_removed = put_backup(root, 30, owner=owner)
    root.put(f"removing/{half_removed}", root.get(f"backups/{half_removed}/tiphys.json"))
    root.delete(f"backups/{half_removed}/tiphys.json")
    GeneratedArchive(root, cluster="demo", days=300).add(2)
    theirs = set(root.keys(""))
    expired, newest = (put_backup(ours, days, owner=US) for days in (2, 1))
    ours.put(f"backups/{name_of(21)}/@.json", json.dumps({"dumper": "tiphys 1", **origin_fields("tiphys")}).encode())
    age()
    outputs = prune(ours)
    assert theirs <= set(root.keys(""))
    assert newest in names(ours) and not {expired, name_of(21)} & names(ours)
    assert (outputs.removed, outputs.kept) == (1, 4) and f"adopt={owner or 'unknown'}" in outputs.plan


def test_our_backups_outside_the_prefix_are_pruned(root, team, prune):
    put_backup(root, 3, owner=US)
    unknown, newest = put_backup(root, 4), put_backup(team, 1, owner=US)
    prune(team)
    assert (names(root), names(team)) == ({unknown}, {newest})


def test_older_backups_under_the_prefix_are_pruned_unless_another_installation_writes_there(root, team, prune):
    for bucket in (root, team):
        put_backup(bucket, 5 if bucket is root else 6)
        put_backup(bucket, 1 if bucket is root else 2, owner=US)
    put_backup(root, 3, owner=THEM)
    assert (prune(root).removed, name_of(5) in names(root)) == (0, True)
    prune(team)
    assert name_of(6) not in names(team)


def release_oldest(bucket):
    """A generated archive has its own group, so its backup is the last one of an earlier cluster."""
    catalog = read_catalog(bucket)
    assert release_earlier(bucket, catalog, catalog.backups[-1])


@pytest.mark.variation
def test_adoption_is_previewed_remembered_and_limited_to_existing_data(root, team, age, prune):
    generated, _ = archive(root, 200, THEM)
    unknown, adopted = put_backup(root, 9), put_backup(root, 2, owner=THEM)
    put_backup(team, 3, owner=US)
    age()
    assert prune(team, dry_run=True, adopt=THEM).removed == 1
    release_oldest(team)
    before = root.keys("")
    assert prune(team, dry_run=True, adopt=THEM).removed == 2 and root.keys("") == before
    assert prune(team, adopt=f" {THEM.upper()},").removed == 2
    assert names(root) == {unknown, adopted} and not root.keys(generated.archive.prefix)
    later = put_backup(root, -1, owner=THEM)
    put_backup(team, -2, owner=US)
    prune(team)
    assert names(root) == {unknown, later}
    with pytest.raises(BadParameters, match="expected an installation ID or unknown"):
        prune(team, adopt="true")


def test_silent_installation_keeps_its_data_until_it_is_adopted(root, age, prune):
    archive(root, 400, THEM)
    put_backup(root, 99, owner=US)
    put_backup(root, 1, owner=US)
    record = {"annotation": "", "since": NOW - timedelta(days=99), "written": NOW - timedelta(days=1), "adopted": {}}
    root.put(record_key("tiphys", "demo", US), json.dumps(record, default=str).encode())
    release_oldest(root)
    age()
    outputs = prune(root)
    assert outputs.removed == 1 and f"adopt={THEM}" in outputs.plan and root.keys("binlogs/")
    assert prune(root, adopt=THEM).removed == 1 and not root.keys("binlogs/")


@pytest.mark.variation
@pytest.mark.parametrize("annotation", ["", None], ids=["annotation removed", "cluster deleted"])
def test_last_rules_apply_until_they_are_reset(root, team, prune, annotation):
    for minutes in range(8):
        put_backup(root, 1 + minutes / 1440, owner=US)
    assert prune(root, "keep-last=8").removed == 0
    assert [prune(bucket, annotation).removed for bucket in (root, root, team)] == [0, 0, 0]
    assert all(decision.keep for decision in decisions(read_catalog(team), [], "tiphys", {}, team).values())
    assert prune(team, "defaults", dry_run=True).removed >= 4 and prune(team, annotation).removed == 0
    assert prune(team, "defaults").removed >= 4


def test_deleted_cluster_with_unknown_rules_needs_a_parameter(root, prune):
    for minutes in range(8):
        put_backup(root, 1 + minutes / 1440)
    assert [prune(root, None).removed for _ in range(2)] == [0, 0]
    assert prune(root, None, keep_last=2).removed >= 5


def test_damaged_prune_record_stops_the_prune(root, prune):
    backups = {put_backup(root, days) for days in (1, 2)}
    root.put(record_key("tiphys", "demo", US), b"{")
    with pytest.raises(Refused, match="is damaged"):
        prune(root)
    assert names(root) == backups


def test_latest_prefers_our_installation_then_our_prefix(root, team):
    outside = put_backup(root, 1, owner=THEM)
    assert latest(team) == outside
    put_backup(team, 4)
    lost = put_backup(team, 3, owner=THEM)
    assert latest(team) == lost
    ours = put_backup(team, 5, owner=US)
    assert latest(team) == ours


@pytest.mark.parametrize("prefix", ["", PREFIX])
def test_recovery_ignores_the_newer_history_of_another_installation(root, prefix):
    theirs, their_backup = archive(root, 10, THEM)
    bucket = prefixed(root, prefix)
    assert recovery(bucket) == (their_backup, theirs.archive.history.name)
    ours, our_backup = archive(bucket.own, 20, US)
    assert recovery(bucket) == (our_backup, ours.archive.history.name)


def test_recovery_starts_from_a_backup_from_before_the_prefix_was_set(root, team):
    generated, old = archive(root, 10, "")
    generated.bucket = team
    generated.add(3).back_up(7, US)
    target = RecoveryTarget(until=generated.archive.piece(5).newest)
    assert find_plan(team, "latest", "demo", "tiphys", target, kube=None, location=None).backup.name == old


def test_recreated_cluster_recovers_from_the_lost_installation(root):
    lost, backup = archive(root, 20, THEM)
    empty, _ = archive(root, 1, US)
    cluster = {"metadata": {"creationTimestamp": empty.created.isoformat()}}
    kube = SimpleNamespace(namespace="tiphys", find_cluster=lambda _: Cluster(cluster))
    assert recovery(root, kube=kube, into="demo") == (backup, lost.archive.history.name)


@pytest.fixture
def upgraded(monkeypatch):
    monkeypatch.setenv(installation.VARIABLE, OURS)


@pytest.fixture
def in_namespace(api, monkeypatch):
    """A function that creates a namespace, and lets the test run as a pod in it. The CA stays the same."""

    def enter(name):
        with api.connect() as kube:
            kube.create("namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        monkeypatch.setenv("KUBECONFIG", str(api.settings.kubeconfig))
        for variable in own_pod.VARIABLES.values():
            monkeypatch.setenv(variable, name)

    return enter


@pytest.mark.slow
def test_installations_that_share_a_ca_keep_each_others_backups_and_binlogs(root, age, prune, in_namespace):
    in_namespace("east")
    east = installation.installation_id()
    archive(root, 200, east)
    for days in (9, 0.5):
        put_backup(root, days, owner=east)
    theirs = set(root.keys(""))
    in_namespace("west")
    _, newest = (put_backup(root, days, owner=installation.installation_id()) for days in (2, 1))
    age()
    outputs = prune(root)
    assert theirs <= set(root.keys(""))
    assert outputs.removed == 1 and latest(root) == newest
    assert f"adopt={east}" in outputs.plan and prune(root, adopt=east).removed


@pytest.mark.variation
def test_step_that_may_not_read_its_namespace_backs_up_but_does_not_prune(root, prune, in_namespace, monkeypatch):
    def deny(*_):
        raise Forbidden("access denied")

    in_namespace("unreadable")
    monkeypatch.setattr(KubeApi, "get", deny)
    assert installation.installation_id() == installation.configured_id()
    with pytest.raises(Refused, match="tiphys-executor"):
        prune(root)


@pytest.mark.variation
def test_manifest_shows_a_second_site_of_the_last_release_the_owner_that_it_knows(root):
    name = put_backup(root, 1, owner=OURS)
    assert json.loads(root.get(f"backups/{name}/tiphys.json"))["owner"] == US
    assert [backup.owner for backup in read_catalog(root).backups] == [OURS]


@pytest.mark.variation
def test_upgrade_keeps_the_last_rules_and_goes_on_pruning_backups_with_the_short_id(root, prune, monkeypatch):
    older = [put_backup(root, 2 + minutes / 1440, owner=US) for minutes in range(8)]
    assert prune(root, "keep-last=8").removed == 0
    monkeypatch.setenv(installation.VARIABLE, OURS)
    assert prune(root, annotation=None).removed == 0 and latest(root) == older[0]
    newest = put_backup(root, 1, owner=OURS)
    assert prune(root, annotation="").removed == 1
    prune(root)
    assert names(root) == {newest}


@pytest.mark.variation
@pytest.mark.parametrize(
    "evidence", [(0.5, TWIN), (0.5, US), (7, US)], ids=["upgraded", "not yet upgraded", "alternating backups"]
)
def test_short_id_of_a_shared_ca_is_ours_only_within_our_group(root, prune, upgraded, evidence):
    put_backup(root, 8, owner=US, gtids=OUR_GROUP)
    put_backup(root, 6, owner=US, gtids=OUR_GROUP)
    theirs = {put_backup(root, days, owner=US, gtids=THEIR_GROUP) for days in (3, 4, 5)}
    theirs.add(put_backup(root, evidence[0], owner=evidence[1], gtids=THEIR_GROUP))
    ours = put_backup(root, 1, owner=OURS, gtids=OUR_GROUP)
    assert latest(root) == ours
    assert "adopt=" in prune(root).plan and names(root) == {ours, *theirs}
    ours = put_backup(root, 0.1, owner=OURS, gtids=OUR_GROUP)
    for _ in range(2):
        prune(root)
    assert names(root) == {ours, *theirs}
    assert prune(root, adopt=US).removed


@pytest.mark.variation
def test_latest_in_a_recreated_namespace_is_not_the_last_backup_with_the_short_id(root, upgraded):
    put_backup(root, 5, owner=US)
    newest = put_backup(root, 1, owner=TWIN)
    assert latest(root) == newest
