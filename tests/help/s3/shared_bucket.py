"""Views of one bucket with different prefixes and permissions."""

import json
from datetime import UTC, datetime, timedelta

from botocore.exceptions import ClientError

from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.retention import RetentionRules
from steps.backups.dump_format.manifest import File, Manifest
from steps.backups.pruning.binlogs import prune_binlogs
from steps.backups.pruning.ownership import Ownership
from steps.backups.pruning.removal import apply, finish_removals
from steps.clients.s3.bucket import Bucket
from steps.runbooks.prune_backups.step import make_plan

NOW = datetime.now(UTC)
PREFIX = "team-a/"


def prefixed(bucket, prefix=PREFIX):
    return Bucket(bucket.client, bucket.name, prefix=prefix)


def name_of(days, cluster="demo"):
    return f"{cluster}-{NOW - timedelta(days=days):%Y%m%d-%H%M%S}"


def put_backup(bucket, days, namespace="tiphys", content=b"rows", owner="", gtids="u:1"):
    name, begin = name_of(days), (NOW - timedelta(days=days)).isoformat(timespec="seconds")
    source = {"cluster": "demo", "namespace": namespace, "server": "s", "pod": "p", "server_version": "9.7.4"}
    source["owner"] = owner
    files = {"data": File(len(content), "0" * 64)}
    manifest = Manifest(name=name, gtid_executed=gtids, begin=begin, end=begin, tables={}, files=files, **source)
    bucket.put(f"backups/{name}/data", content)
    bucket.put(f"backups/{name}/tiphys.json", manifest.dump())
    return name


def prune(bucket, cluster="demo", namespace="tiphys", created=None, adopt=()):
    """Prune all but the newest backup, as `prune-backups` does. Return the prune plan and the skipped backups."""
    finish_removals(bucket, cluster, namespace, dry_run=False)
    ownership = Ownership(bucket, read_catalog(bucket), namespace, cluster, adopt)
    plan = make_plan(bucket, ownership.catalog, cluster, namespace, RetentionRules(1, 0, 0, 0), ownership)
    kept = apply(bucket, plan)
    prune_binlogs(bucket, namespace, cluster, created=created, dry_run=False, ownership=ownership)
    return plan, kept


def denial_warnings(capsys):
    events = (json.loads(line) for line in capsys.readouterr().err.splitlines() if line.startswith("{"))
    return [event for event in events if event["event"] == "unprefixed-access-denied"]


def deny(client, is_denied):
    """Make a boto3 client fail with AccessDenied whenever `is_denied(operation, key_or_prefix)` is true.

    This simulates an access policy on versitygw. The MinIO tests cover the same cases with real policies.
    """

    def check(params, model, **_):
        keys = [item["Key"] for item in params.get("Delete", {}).get("Objects", [])]
        if any(is_denied(model.name, key) for key in keys or [params.get("Key", params.get("Prefix", ""))]):
            response = {"Error": {"Code": "AccessDenied"}, "ResponseMetadata": {"HTTPStatusCode": 403}}
            raise ClientError(response, model.name)

    client.meta.events.register("before-parameter-build.s3", check)
    return lambda: client.meta.events.unregister("before-parameter-build.s3", check)
