"""Rotates the backup key and the S3 keys under an archiver, a mirror and a standby, and recovers across that time."""

import secrets
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.backups import encryption, key_policy
from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.mirror.status import read_statuses
from steps.clients.kube.pods import is_ready, name_of
from steps.clients.kube.workflows import is_over, template_of
from steps.clients.s3 import gateway
from steps.clients.s3.retry import is_key_rejected
from steps.cluster.model.policy.mirror import MIRROR_ANNOTATION
from tests.help.application.schema import SCHEMA
from tests.help.backups.keys import new_key
from tests.help.e2e.kubernetes_platform import own_namespace
from tests.help.e2e.s3_pod import s3_pod
from tests.help.local.apiserver import object_of
from tests.help.s3.second_bucket import bucket_secret
from tests.help.scenarios.busy_cluster import application_on
from tests.help.scenarios.two_sites import Site
from tests.help.waiting import eventually
from tests.scenarios.e2e.deployed_cluster import DeployedCluster
from tiphys.clients.s3 import bucket_of, open_bucket, settings_of
from tiphys.errors import ToolError

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(3600)]

PERMANENT = ("archive-binlogs", "mirror-backups", "follow-archive")
GATEWAY = f"app.kubernetes.io/name={gateway.NAME}"


@pytest.fixture
def platform(options):
    """A namespace that gets a backup volume, because a test cannot revoke the keys of BUCKET."""
    with own_namespace(replace(options, bucket="", has_events=False)) as empty:
        yield empty


def patiently(check, what):
    return eventually(check, what, 600, interval=2)


def permanent_runs(kube):
    return {name_of(run) for run in kube.all("workflows") if template_of(run) in PERMANENT and not is_over(run)}


def archived_with(bucket, source, key, since):
    """Return the time of the newest archived commit, if it is later than `since` and is encrypted with `key`."""
    [archive] = archives_of(bucket, source.platform.namespace, source.name)
    piece = archive.extent().last
    assert not piece.gaps
    has_key = (piece.stored.get("encryption") or {}).get("key") == encryption.Key.parse(key, "the test").fingerprint
    return piece.newest if has_key and piece.newest > since else None


def is_mirrored(bucket, source, time):
    statuses = read_statuses(bucket, source.platform.namespace, source.name).values()
    return any(each.until and each.until > time and not each.error for each in statuses)


def wait_for_progress(source, standby, key):
    """Return when each run reported a commit that was made after this call, and that is encrypted with `key`."""
    since = datetime.now(UTC)
    with bucket_of(source.platform.api) as bucket:
        committed = patiently(lambda: archived_with(bucket, source, key, since), "a new piece with the key")
        seen = {"archiver": datetime.now(UTC)}

        def have_followed():
            if is_mirrored(bucket, source, committed):
                seen.setdefault("mirror", datetime.now(UTC))
            if standby.status().until > committed.timestamp():
                seen.setdefault("follower", datetime.now(UTC))
            return {"mirror", "follower"} <= seen.keys()

        patiently(have_followed, "the mirror and the standby to have that piece")
    return seen


def replace_s3_keys(platform):
    kube = platform.kube
    old = kube.secret("tiphys-s3")
    [pod] = map(name_of, kube.all("pods", GATEWAY))
    new = {"accessKey": secrets.token_hex(10), "secretKey": secrets.token_hex(20)}
    kube.patch("secrets", "tiphys-s3", {"stringData": new})
    platform.kubectl("delete", "pod", pod, "--now")
    patiently(lambda: any(map(is_ready, kube.all("pods", GATEWAY))), "the new gateway")
    revoked = replace(settings_of(platform.api), access_key=old["accessKey"], secret_key=old["secretKey"])
    with pytest.raises(ToolError) as refusal, open_bucket(revoked):
        pass
    assert is_key_rejected(refusal.value.__cause__), refusal.value


def rows(site):
    return [site.sql(f"SELECT * FROM {SCHEMA}.{table} ORDER BY id") for table in ("ledger", "stock")]


def assert_copies_equal_source(source, standby, backup, offsite):
    """Recover from the mirror, which can have only what the archiver has stored."""
    expected = rows(source)
    stopped = datetime.now(UTC)
    patiently(lambda: rows(standby) == expected, "the standby to have the source's rows")
    with bucket_of(source.platform.api) as bucket:
        patiently(lambda: is_mirrored(bucket, source, stopped), "the mirror to have the last write")
    copy = Site(source.platform, "recovered")
    new = {"create": "true", "like": source.name, "servers": 1, "routers": 0}
    done = copy.succeeds("restore", backup=backup, from_cluster=source.name, from_bucket=offsite, until="latest", **new)
    assert done.outputs["verdict"] == "complete"
    assert rows(copy) == expected
    print(f"\nThe source, the standby and the recovery have the same {len(expected[0])} writes.")


def test_key_rotation(request, platform, options):
    kube = platform.kube
    old_key, key = new_key(), new_key()
    platform.install()
    kube.create("secrets", object_of("Secret", key_policy.SECRET, stringData={"key": old_key}))
    cluster = DeployedCluster(platform, options, options.versions[-1])
    source, standby = Site(platform, cluster.name), Site(platform, "standby")

    def rotate(what, change):
        changed = datetime.now(UTC)
        change()
        for run, seen in wait_for_progress(source, standby, key).items():
            seconds = round((seen - changed).total_seconds())
            request.node.user_properties.append((f"the {run} reports progress with the new {what}", seconds))
            print(f"\n{seconds} s after the new {what}: the {run} reports progress")

    with s3_pod(platform) as values, bucket_secret(kube, values) as offsite:
        cluster.deploy(servers=1, routers=1)
        backup = source.succeeds("backup").outputs["backup"]
        cluster.shop.archive("on")
        cluster.shop.wait_until_archived()
        standby.follow(source, like=source.name, routers=1)
        kube.annotate("innodbclusters", source.name, {MIRROR_ANNOTATION: f"to-bucket={offsite}"})

        def at_rest():
            assert_copies_equal_source(source, standby, backup, offsite)

        with application_on(platform, source.name, frozenset(), at_rest):
            wait_for_progress(source, standby, old_key)
            before = permanent_runs(kube)
            rotated = {"stringData": {"key": key, "previous": old_key}}
            rotate("backup key", lambda: kube.patch("secrets", key_policy.SECRET, rotated))
            rotate("S3 keys", lambda: replace_s3_keys(platform))
            after = permanent_runs(kube)
    assert before <= after, "a run has ended during the rotation"
