"""A cluster's bucket under a simulated clock, with the real formats and readers, but without MySQL or Kubernetes."""

import hashlib
import json
import os
import shlex
from contextlib import ExitStack, nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pytest
import time_machine
from click.testing import CliRunner

from steps.backups.dump_format.manifest import BaseReference, File, Manifest
from steps.backups.encryption import PASSED_VARIABLE, Cipher, Keyring
from steps.backups.recovery.target import find_plan
from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.backups.status.binlog_checks import judge_archiving, read_archiving
from steps.backups.status.key_checks import check_keys
from steps.backups.status.keys import usable_keys
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.resource import Cluster
from steps.core.caveats import take_caveats
from steps.core.timestamps import format_time, require_time
from steps.runbooks.prune_backups.step import ANNOTATION, prune_backups
from tests.help.s3.in_memory import MemoryClient
from tests.help.s3.pieces import GeneratedArchive
from tiphys.cli import cli

START = datetime(2030, 1, 1, tzinfo=UTC)
CLUSTER, NAMESPACE, INSTALLATION = "shop", "tiphys", "0123456789ab"
MINUTE = timedelta(minutes=1)
KINDS = {
    "dump": {},
    "physical": {"method": "physical", "physical": {"parts": 1}},
    "differential": {"method": "physical", "physical": {"parts": 1}},
    "exclude": {"exclude": ("shop.log",)},
    "include": {"include": ("shop.orders",)},
}
"""The fields of the manifest, for each kind of backup."""


@dataclass(kw_only=True)
class Taken:
    """The facts about a backup, whatever the catalog says."""

    name: str
    kind: str
    time: datetime
    group: str
    gtids: GtidSet
    key: str
    reference: BaseReference
    base: Taken | None = None
    has_failed: bool = False


@dataclass(frozen=True, kw_only=True)
class Written:
    """The facts about a transaction, whatever its commit time says."""

    time: datetime
    group: str
    gtids: GtidSet
    file: str
    key: str
    is_misdated: bool


class Life(ExitStack):
    """`keys` are those of the Secret, beginning with the current one."""

    def __init__(self):
        super().__init__()
        self._clock = self.enter_context(time_machine.travel(START, tick=False))
        self._patch = self.enter_context(pytest.MonkeyPatch.context())
        self.callback(take_caveats)
        self.bucket = Bucket(MemoryClient(), "backups")
        self.objects = self.bucket.client.objects
        self.rules = "defaults"
        self.backups, self.commits = {}, []
        self._replace_connections()
        self.set_keys([])
        self.create_cluster()

    def _replace_connections(self):
        patch = self._patch
        patch.setenv("S3_BUCKET", self.bucket.name)
        patch.setenv("TIPHYS_INSTALLATION_ID", INSTALLATION)
        patch.setenv("STEP_OUTPUTS", self.enter_context(TemporaryDirectory()))
        patch.setenv(PASSED_VARIABLE, "true")
        patch.setattr(Bucket, "from_environment", lambda **_: self.bucket)
        kube = SimpleNamespace(namespace=NAMESPACE, find_cluster=lambda _: self.resource)
        patch.setattr("steps.cluster.model.client.connect", lambda _: kube)
        patch.setattr("steps.cluster.model.policy.declared.with_declared", lambda _, cluster, strict: cluster)
        patch.setattr("steps.backups.recovery.target.ARCHIVER_SECONDS", 0)
        patch.setattr("tiphys.commands.runs.address", lambda *_: None)
        patch.setattr("tiphys.commands.runs.UserClient", lambda _: kube)
        patch.setattr("tiphys.commands.backups._installation", lambda _: INSTALLATION)
        patch.setattr("tiphys.clients.location.open_location", lambda *_: nullcontext(self.bucket))
        patch.setattr("tiphys.clients.keyring.read_usable_keys", lambda _: usable_keys(os.environ))
        patch.setattr("tiphys.clients.keyring.uses_key", lambda _: bool(self.keys))

    @property
    def now(self):
        return datetime.now(UTC)

    @property
    def key(self):
        return next(iter(self.keys), "")

    @property
    def resource(self):
        metadata = {
            "name": CLUSTER,
            "namespace": NAMESPACE,
            "creationTimestamp": format_time(self.archive.created),
            "labels": {BACKUPS_LABEL: "on", BINLOGS_LABEL: "on"},
            "annotations": {ANNOTATION: self.rules},
        }
        return Cluster({"metadata": metadata, "spec": {}})

    def set_keys(self, keys):
        self.keys = keys
        self._patch.setenv("TIPHYS_BACKUP_KEY", self.key)
        self._patch.setenv("TIPHYS_BACKUP_KEYS_PREVIOUS", " ".join(keys[1:]))

    def create_cluster(self):
        self._clock.shift(MINUTE)
        self.archive = GeneratedArchive(self.bucket, cluster=CLUSTER, days=0)
        self.commit()

    def commit(self, after=MINUTE, clock_error=timedelta(0)):
        self._clock.shift(after)
        archive = self.archive
        archive.keyring = Keyring.read(os.environ)
        archive.interval = self.now - archive.now
        piece = archive.add(clock_error=clock_error).last
        stored = {"group": archive.group, "gtids": piece.gtids, "file": piece.file, "key": self.key}
        self.commits.append(Written(time=self.now, is_misdated=bool(clock_error), **stored))

    def back_up(self, kind):
        self.store_backup(kind)
        self.commit()

    def store_backup(self, kind, *, is_interrupted=False):
        self._clock.shift(MINUTE)
        name = f"{CLUSTER}-{self.now:%Y%m%d-%H%M%S}"
        self.bucket.put(f"backups/{name}/rows", b"rows")
        if not is_interrupted:
            self.backups[name] = self._write_manifest(name, kind)

    def _write_manifest(self, name, kind):
        is_differential = kind == "differential" and self.key
        base = self._usable_base() if is_differential else None
        gtids = self.archive.last.known
        content = Manifest(
            name=name,
            cluster=CLUSTER,
            namespace=NAMESPACE,
            owner=INSTALLATION,
            server="server",
            pod="shop-0",
            server_version="9.7.4",
            gtid_executed=str(gtids),
            gtid_after=str(gtids),
            begin=self.now.isoformat(),
            end=self.now.isoformat(),
            tables={},
            files={"rows": File(4, hashlib.sha256(b"rows").hexdigest())},
            base=base and base.reference,
            base_reason="there is no recent base" if is_differential and not base else "",
            **KINDS[kind],
        ).dump()
        if self.key:
            content = Cipher.new(Keyring.read(os.environ), name).seal_manifest(content)
        self.bucket.put(f"backups/{name}/tiphys.json", content)
        reference = BaseReference(name, (json.loads(content)["encryption"] or {}).get("mac"), 4)
        source = {"time": self.now, "group": self.archive.group, "gtids": gtids}
        return Taken(name=name, kind=kind, key=self.key, reference=reference, base=base, **source)

    def _usable_base(self):
        bases = [each for each in self.stored_backups() if each.kind == "differential" and not each.base]
        if not bases or bases[-1].has_failed or self.now - bases[-1].time > timedelta(days=45):
            return None
        return bases[-1] if (bases[-1].key, bases[-1].group) == (self.key, self.archive.group) else None

    def verify(self, backup, verdict):
        backup.has_failed |= verdict == "FAIL"
        record = {"verdict": "FAIL" if backup.has_failed else verdict, "at": self.now.isoformat()}
        self.bucket.put(f"verifications/{backup.name}/run.json", json.dumps(record | {"namespace": NAMESPACE}).encode())

    def stored_backups(self):
        """Return the finished backups that are still in the bucket, oldest first."""
        return [each for each in self.backups.values() if f"backups/{each.name}/tiphys.json" in self.objects]

    def prune(self):
        arguments = ["--namespace", NAMESPACE, "--cluster", CLUSTER, "--dry-run", "false"]
        prune_backups.call(**prune_backups.make_context("prune-backups", arguments).params)

    def run(self, command):
        result = CliRunner().invoke(cli, shlex.split(command)[1:], catch_exceptions=False)
        assert result.exit_code == 0, result.output
        return result.stdout

    def recoverable_periods(self):
        histories = json.loads(self.run("tiphys binlogs status --json"))["histories"]
        spans = [span for history in histories for span in history["recoverable"]]
        return [(require_time(span["begin"]), require_time(span["end"])) for span in spans]

    def findings(self):
        """Return the findings of check-cluster that come from the bucket."""
        resource = self.resource
        catalog = read_backups([resource])
        status = backup_status(resource, catalog)
        archiving = judge_archiving(read_archiving(resource, catalog), status)
        return [*judge_backups(status), *check_keys(resource, catalog), *archiving]

    def plan(self, target):
        return find_plan(
            self.bucket, "latest", CLUSTER, NAMESPACE, target, physical=self.backups, kube=None, location=None
        )
