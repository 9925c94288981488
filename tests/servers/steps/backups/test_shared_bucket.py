"""Tests of a bucket with a key prefix, including data that was stored before the prefix was set."""

import base64
import itertools
import json
import os
from datetime import UTC, datetime, timedelta

import pytest
from click.testing import CliRunner

from steps.backups.binlogs.archive.documents import Piece
from steps.backups.binlogs.archive.layout import Archive, archives_of
from steps.backups.binlogs.archive.piece_file import open_piece
from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.dump_format.source import read_all
from steps.clients.s3.inventory import abort_upload, delete_objects, list_page, list_uploads
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.clients.s3.upload import Upload
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.runbooks.restore.request import resolve
from tests.help.s3.faults import bucket_of
from tests.help.s3.pieces import GeneratedArchive
from tests.help.s3.shared_bucket import PREFIX, denial_warnings, deny, name_of, prefixed, prune, put_backup
from tiphys.cli import cli
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import UserClient, address
from tiphys.doctor import check_s3
from tiphys.runs import reports

NUMBERS = itertools.count()
LABEL = {"workflows.argoproj.io/configmap-type": "Parameter"}


@pytest.fixture(scope="module")
def client(faulty):
    bucket = bucket_of(faulty[0].environment())
    yield bucket
    bucket.close()


@pytest.fixture
def root(client):
    """An empty bucket without a prefix."""
    bucket = client.root(f"shared-{next(NUMBERS)}")
    bucket.client.create_bucket(Bucket=bucket.name)
    return bucket


@pytest.fixture
def team(root):
    return prefixed(root)


@pytest.fixture
def denying(client):
    """A function that denies the given operations (by default all) outside the prefix, and returns an undo function."""
    undo = []

    def start(*operations):
        def is_denied(operation, key):
            return not key.startswith(PREFIX) and (not operations or operation in operations)

        undo.append(deny(client.client, is_denied))
        return undo[-1]

    yield start
    for each in undo:
        each()


@pytest.fixture
def age(faulty, root):
    """A function that makes all objects 100 days old."""

    def make_older():
        at = (datetime.now(UTC) - timedelta(days=100)).timestamp()
        for path in (faulty[0].objects / root.name).rglob("*"):
            os.utime(path, (at, at))

    return make_older


def put_record(bucket, name, verdict="PASS", run="v", **fields):
    record = {"verdict": verdict, "at": datetime.now(UTC).isoformat(), **fields}
    bucket.put(f"verifications/{name}/{run}.json", json.dumps(record).encode())


def put_unfinished(bucket, days, **fields):
    bucket.put(f"backups/{name_of(days)}/@.json", json.dumps({"dumper": "tiphys 1", **fields}).encode())
    return name_of(days)


def switch(generated, bucket):
    """Switch a generated archive to `bucket`, as the archiver does when it restarts with a new prefix."""
    [generated.archive] = archives_of(bucket, "tiphys", generated.cluster)
    generated.archive.continue_under_prefix()
    generated.bucket = bucket
    return generated


def readable_pieces(bucket, cluster):
    [archive] = archives_of(bucket, "tiphys", cluster)
    extent = archive.extent()
    assert not extent.damage
    pieces = list(archive.pieces(range(extent.first.number, extent.last.number + 1)))
    for piece in (piece for piece in pieces if piece.file):
        with open_piece(archive.bucket, piece, None) as reader:
            assert len([transaction.gtid for transaction in reader.transactions()]) == 1
    return [piece.number for piece in pieces]


def test_writes_and_deletions_stay_under_the_prefix(root, team):
    keys = [f"runs/{number:02}" for number in range(20)]
    root.put(keys[0], b"old")
    for key in keys:
        team.put_new(key, b"new")
    team.part_bytes = 5 * 1024 * 1024
    finished, unfinished = Upload(team, "runs/large"), Upload(team, "runs/open")
    for upload in (finished, unfinished):
        upload.write(bytes(team.part_bytes + 1))
    finished.finish()
    assert root.keys(f"{PREFIX}runs/large") == {f"{PREFIX}runs/large": team.part_bytes + 1}
    [upload] = list_uploads(team, "runs/")
    abort_upload(team, upload)
    delete_objects(team, keys)
    team.delete("runs/large")
    assert (upload.key, list_uploads(root, ""), root.keys("")) == ("runs/open", [], {keys[0]: 3})


def test_reads_prefer_the_prefix_and_fall_back(root, team):
    for key in ("runs/a/1", "runs/b/1", "runs/d/1"):
        root.put(key, b"old")
    for key in ("runs/b/1", "runs/c/1"):
        team.put(key, b"newer")
    assert [team.get(f"runs/{name}/1") for name in "abc"] == [b"old", b"newer", b"newer"]
    assert [b"".join(team.stream(f"runs/{name}/1", 2)) for name in "ab"] == [b"old", b"newer"]
    assert team.keys("runs/", after="runs/a/1") == {"runs/b/1": 5, "runs/c/1": 5, "runs/d/1": 3}
    assert sorted(team.folders("runs/")) == list("abcd")
    assert [item.key for item in list_page(team, "runs/", "runs/a/1", 2)] == ["runs/b/1", "runs/c/1"]


def test_artifact_keys_are_not_prefixed_twice(root, team):
    team.put(f"{PREFIX}runs/a/report.json", b"{}")
    assert root.keys("") == team.keys(f"{PREFIX}runs/a/") == {f"{PREFIX}runs/a/report.json": 2}
    assert team.get(f"{PREFIX}runs/a/report.json") == b"{}"


def test_denied_read_under_the_prefix_is_an_error_only_if_the_key_exists(team):
    team.put("runs/present", b"")
    undo = deny(team.client, lambda operation, key: operation == "GetObject" and key.startswith(PREFIX))
    try:
        with pytest.raises(ObjectNotFound):
            team.get("runs/absent")
        with pytest.raises(ObjectUnreadable):
            team.get("runs/present")
    finally:
        undo()


def test_latest_is_the_newest_backup_of_this_namespace_in_either_layer(root, team):
    old = put_backup(root, 3)
    put_backup(root, 1, "other")
    put_backup(prefixed(root, "team-b/"), 0.5)
    assert find_backup(team, "latest", "demo", "tiphys").place == f"s3://{root.name}/backups/{old}/"
    new = put_backup(team, 2)
    assert find_backup(team, "latest", "demo", "tiphys").place == f"s3://{root.name}/{PREFIX}backups/{new}/"
    with pytest.raises(StepError, match="no finished backup of third/demo"):
        find_backup(team, "latest", "demo", "third")


def test_backup_does_not_mix_with_an_unprefixed_one_of_the_same_name(root, team):
    name = put_backup(root, 1, "other", b"theirs")
    root.put(f"backups/{name}/extra", b"")
    put_record(root, name)
    put_backup(team, 1, content=b"ours")
    source = find_backup(team, name, "demo", "tiphys")
    assert (read_all(source, "data"), sorted(source.files())) == (b"ours", ["data", "tiphys.json"])
    assert [(backup.namespace, backup.verdict) for backup in read_catalog(team).backups] == [("tiphys", "")]
    put_backup(team, 0)
    prune(team)
    assert root.get(f"backups/{name}/data") == b"theirs" and not root.keys(f"{PREFIX}backups/{name}/")


def test_unprefixed_backup_has_the_latest_verdict_of_both_layers(root, team):
    name = put_backup(root, 1)
    put_record(root, name)
    assert read_catalog(team).backups[0].verdict == "PASS"
    put_record(team, name, "FAIL", "later")
    assert read_catalog(team).backups[0].verdict == "FAIL"


@pytest.mark.parametrize(("folder", "ours"), [(f"{PREFIX}backups", True), ("backups", True), ("theirs", False)])
def test_s3_url_is_a_full_path(root, team, kube, folder, ours):
    for file in ("@.json", "@.done.json"):
        root.put(f"{folder}/dump/{file}", b"{}")
    url = f"s3://{root.name}/{folder}/dump/"
    request = resolve(ClusterHandle(kube, "demo"), team, backup=url, from_cluster=None, schemas=None, tables=None)
    assert (request.source.place, request.ours) == (url, ours)


def test_pruning_covers_both_layers_and_spares_other_namespaces(root, team):
    expired = [put_backup(root, 5), put_backup(team, 2)]
    other, being_read, newest = put_backup(root, 6, "other"), put_backup(root, 4), put_backup(team, 1)
    with read_lease(team, being_read):
        assert prune(team, adopt=["unknown"])[0].removed == expired
    assert sorted(root.folders("backups/")) == [other, being_read] and team.own.folders("backups/") == [newest]
    assert not team.keys("removing/")


@pytest.mark.parametrize("prefix", ["", PREFIX])
def test_leftovers_and_records_need_evidence_of_their_namespace(root, age, prefix):
    put_backup(root, 1, "other")
    for days, namespace in ((2, "tiphys"), (3, "other"), (4, "")):
        put_unfinished(root, days, tiphysNamespace=namespace)
        root.put(f"backups/{name_of(10 + days)}/@.json", b"{}")
        root.put(f"asked/{name_of(10 + days)}", json.dumps({"tiphysNamespace": namespace}).encode())
        put_record(root, name_of(200 + days), namespace=namespace)
    age()
    before = set(root.keys(""))
    plan, _ = prune(prefixed(root, prefix), adopt=["unknown"] if prefix else [])
    assert before - set(root.keys("")) == {
        f"backups/{name_of(2)}/@.json",
        f"backups/{name_of(12)}/@.json",
        f"asked/{name_of(12)}",
        f"verifications/{name_of(202)}/v.json",
    }
    assert f"{name_of(4)}: not finished, but it may belong to another namespace" in plan.notes


def test_items_without_a_namespace_are_removed_only_under_the_prefix(root, team, age):
    for days, bucket in ((2, root), (3, team)):
        put_unfinished(bucket, days)
        put_record(bucket, name_of(200 + days))
    age()
    prune(team)
    assert set(root.keys("")) == {f"backups/{name_of(2)}/@.json", f"verifications/{name_of(202)}/v.json"}


@pytest.mark.variation
@pytest.mark.parametrize(
    "operations",
    [(), ("GetObject",), ("PutObject", "DeleteObject", "DeleteObjects"), ("DeleteObject", "DeleteObjects")],
    ids=["everything", "reads", "writes", "deletions"],
)
def test_denied_access_outside_the_prefix_is_a_warning(root, team, denying, age, capsys, operations):
    put_backup(root, 5)
    put_unfinished(root, 6, tiphysNamespace="tiphys")
    put_record(root, name_of(200), namespace="tiphys")
    expired, newest = put_backup(team, 2), put_backup(team, 1)
    age()
    before = {key for key in root.keys("") if not key.startswith(PREFIX)}
    allow = denying(*operations)
    plan, kept = prune(team, adopt=["unknown"])
    assert [name for name in plan.removed if name not in kept] == [expired]
    assert newest in find_backup(team, "latest", "demo", "tiphys").place
    assert {event["level"] for event in denial_warnings(capsys)} == {"warning"}
    allow()
    assert before <= set(root.keys(""))


def test_history_continues_under_the_prefix(root, team):
    generated = GeneratedArchive(root).add(3)
    before = root.keys("binlogs/")
    switch(generated, team).add(2)
    assert readable_pieces(team, generated.cluster) == [0, 1, 2, 3, 4, 5]
    assert root.keys("binlogs/") == before


@pytest.mark.parametrize("added", [0, 2])
def test_continued_history_stays_valid_without_access_to_its_start(root, team, denying, added):
    generated = switch(GeneratedArchive(root).add(3), team).add(added)
    denying()
    assert readable_pieces(team, generated.cluster) == list(range(3, 4 + added))


def test_pieces_appended_without_the_prefix_after_the_switch_are_ignored(root, team):
    generated = GeneratedArchive(root).add(1)
    unprefixed, last = generated.archive, generated.last
    switch(generated, team).add(1)
    generated.archive, generated.last = unprefixed, last
    generated.add(3)
    assert readable_pieces(team, generated.cluster) == [0, 1, 2]


def test_history_begun_under_the_prefix_ignores_the_unprefixed_one(root, team):
    generated = GeneratedArchive(root).add(3)
    archive = Archive(team.own, generated.archive.history)
    archive.append(Piece(number=0, known=generated.last.known, newest=generated.last.newest))
    archive.save_history()
    assert readable_pieces(team, generated.cluster) == [0]


@pytest.mark.parametrize("continued", [True, False])
def test_pruning_truncates_a_history_in_both_layers(root, team, continued):
    generated = GeneratedArchive(root).add(3)
    (switch(generated, team) if continued else generated).add(4).back_up(6)
    prune(team, generated.cluster, created=generated.created, adopt=[] if continued else ["unknown"])
    assert readable_pieces(team, generated.cluster) == [6, 7]
    assert sorted(key[-8:] for key in root.keys("") if "/pieces/" in key) == ["006.json", "007.json"]
    assert bool(root.keys(f"{PREFIX}binlogs/")) == continued


@pytest.mark.variation
def test_unprefixed_pieces_are_removed_once_that_is_allowed(root, team, denying, capsys):
    generated = switch(GeneratedArchive(root).add(3), team).add(3)
    generated.back_up(5)
    allow = denying("PutObject", "DeleteObject", "DeleteObjects")
    prune(team, generated.cluster, created=generated.created)
    assert denial_warnings(capsys) and readable_pieces(team, generated.cluster) == [5, 6]
    allow()
    generated.add(1).back_up(7)
    prune(team, generated.cluster, created=generated.created)
    assert not root.keys(f"{generated.archive.prefix}pieces/")


@pytest.mark.variation
def test_ended_history_is_removed_from_both_layers(root, team, age):
    generated = switch(GeneratedArchive(root).add(2), team).add(2)
    age()
    prune(team, generated.cluster)
    assert root.keys("") == {}


@pytest.mark.parametrize(("namespace", "hours"), [("other", 0), ("", 2400)])
def test_unfinished_backup_that_is_never_pruned_does_not_retain_binlogs(root, team, age, namespace, hours):
    generated = GeneratedArchive(team).add(4)
    generated.back_up(3)
    name = f"{generated.cluster}-{generated.created + timedelta(seconds=1):%Y%m%d-%H%M%S}"
    root.put(f"backups/{name}/@.json", json.dumps({"dumper": "tiphys 1", "tiphysNamespace": namespace}).encode())
    if hours:
        age()
    prune(team, generated.cluster, created=generated.created)
    assert readable_pieces(team, generated.cluster) == [3, 4]


@pytest.fixture
def cluster(api, kube, faulty, root):
    """A client for the namespace `tiphys`, whose settings include an S3 prefix."""
    server = faulty[0]
    values = {"endpoint": server.url, "region": "us-east-1", "accessKey": server.key, "secretKey": server.secret}
    data = {key: base64.b64encode(value.encode()).decode() for key, value in {**values, "bucket": root.name}.items()}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tiphys-s3"}, "data": data})
    metadata = {"name": "tiphys-settings", "labels": LABEL}
    settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"s3-prefix": "/team-a"}}
    kube.create("configmaps", settings)
    yield UserClient(address(str(api.settings.kubeconfig), "tiphys"))
    kube.delete("secrets", "tiphys-s3")
    kube.delete("configmaps", "tiphys-settings")


def test_backups_show_prints_the_location_in_either_layer(api, root, team, cluster):
    for name, prefix in ((put_backup(root, 2), ""), (put_backup(team, 1), PREFIX)):
        result = CliRunner().invoke(cli, ["backups", "show", name, "--kubeconfig", str(api.settings.kubeconfig)])
        assert f"s3://{root.name}/{prefix}backups/{name}/" in result.output


@pytest.mark.parametrize("prefix", ["", PREFIX, "earlier/"])
def test_report_is_downloaded_from_where_argo_stored_it(root, cluster, tmp_path, prefix):
    for file in ("report.html", "drills/1.html"):
        root.put(f"{prefix}runs/day/{file}", file.encode())
    artifact = {"name": "report-html", "s3": {"key": f"{prefix}runs/day/report.html"}}
    workflow = {"metadata": {"name": "day"}, "status": {"nodes": {"n": {"outputs": {"artifacts": [artifact]}}}}}
    assert [path.read_text() for path in reports.fetch(cluster, workflow, tmp_path)] == ["report.html", "drills/1.html"]


def test_doctor_reports_a_missing_label_and_an_invalid_prefix(kube, cluster):
    def check():
        return check_s3.check(ObjectClient(cluster.where), None)

    assert (check().level, check().text.startswith(f"folder {PREFIX} of bucket")) == ("ok", True)
    kube.patch("configmaps", "tiphys-settings", {"metadata": {"labels": dict.fromkeys(LABEL)}})
    assert check().level == "error" and "configmap-type=Parameter" in check().fix[-1]
    kube.patch("configmaps", "tiphys-settings", {"data": {"s3-prefix": "../x"}})
    assert check().level == "error" and "key s3-prefix" in check().text
