"""Tests of the backup volume's proxy in front of real versitygw: crashes, a full volume and ordinary requests."""

import asyncio
import itertools
import os
import random
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager, suppress

import pytest
from aiohttp import web

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.piece_file import download
from steps.backups.catalog.leases import hold_backup
from steps.backups.catalog.listing import read_catalog
from steps.backups.status.volume import check_backup_volume
from steps.backups.volume.journal import Journal
from steps.backups.volume.proxy import Proxy
from steps.clients.s3 import retry
from steps.clients.s3.bucket import ObjectExists
from steps.clients.s3.gateway import NAME
from steps.clients.s3.retry import StorageFull
from steps.clients.s3.upload import Upload
from steps.core.errors import StepError
from steps.runbooks.prune_backups.step import PruneBackupsOptions, prune_backups
from tests.help.s3.pieces import GeneratedArchive
from tests.help.s3.volume import GatewayPod

MIB = 1 << 20
DAMAGE = {"empty": lambda data: b"", "cut": lambda data: data[: len(data) // 2], "zeros": lambda data: bytes(len(data))}


class Crash(BaseException):
    pass


@pytest.fixture(autouse=True)
def no_retries(monkeypatch):
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", ())


@pytest.fixture(params=["attributes", "files"])
def prepare(request):
    """A function that selects how the gateway stores metadata in a folder."""
    return lambda folder: (folder / "tiphys" / ("metadata" if request.param == "files" else "")).mkdir(parents=True)


@pytest.fixture
def pod(tmp_path, prepare):
    prepare(tmp_path)
    with GatewayPod(tmp_path) as running:
        yield running


@contextmanager
def mounted(folder, *arguments):
    folder.mkdir(exist_ok=True)
    if subprocess.run(["mount", *arguments, folder]).returncode:
        pytest.skip("mounting a file system needs root")
    try:
        yield folder
    finally:
        subprocess.run(["umount", folder], check=True)


def work(generated):
    """Write one object of each kind, both new ones and replacements."""
    generated.add()
    hold_backup(generated.bucket, generated.back_up(generated.last.number), "run")
    generated.archive.save_history()


def assert_intact_and_continue(generated):
    assert not read_catalog(generated.bucket).unreadable
    (archive,) = archives_of(generated.bucket, "tiphys", generated.cluster)
    extent = archive.extent()
    assert extent.status and extent.last.number >= generated.last.number
    for piece in archive.pieces(range(1, extent.last.number + 1)):
        assert any(download(generated.bucket, piece))
    generated.last = extent.last
    generated.add()


@pytest.mark.variation
def test_requests_pass_unchanged(pod):
    bucket, content = pod.bucket, os.urandom(9 * MIB)
    for key in ("a/b c+d%2F@@0.tsv", "a/é?&=#;:~*'(", "a/{x}%", "a/" + "x" * 240):
        bucket.put_new(key, key.encode())
        assert bucket.get(key) == key.encode() and list(bucket.keys(key)) == [key]
        with pytest.raises(ObjectExists):
            bucket.put_new(key, content)
        bucket.delete(key)
    upload = Upload(bucket, "large")
    upload.write(content)
    upload.finish()
    assert b"".join(bucket.stream("large")) == content and bucket.head("large", 5) == content[:5]
    assert bucket.client.head_object(Bucket=NAME, Key="large")["ContentLength"] == len(content)
    for key in ("a/../b", "x" * 300, "large/below"):
        with pytest.raises(StepError):
            bucket.put(key, b"x")
    with closing(GatewayPod(pod.root, secret="wrong").bucket) as other, pytest.raises(StepError, match="Signature"):
        other.put("large", b"x")
    assert bucket.keys("") == {"large": len(content)} and not any((pod.root / "journal").iterdir())


@pytest.mark.variation
def test_rejection_arrives_although_the_gateway_does_not_read_the_body(tmp_path):
    with GatewayPod(tmp_path) as pod:
        pod.bucket.put("a", b"kept")
        for _ in range(100):  # The gateway's reset of the connection races with the reading of its response.
            with pytest.raises(ObjectExists):
                pod.bucket.put_new("a", bytes(4 * MIB))


@pytest.mark.variation
def test_damage_to_any_unacknowledged_object_is_undone(pod, monkeypatch):
    journal, put = Journal(pod.root), pod.bucket.put_with
    for damage, position in itertools.product(DAMAGE.values(), range(6)):
        generated, before = GeneratedArchive(pod.bucket).add(), {}
        countdown = itertools.count(position, -1)

        def crash(key, content, damage=damage, countdown=countdown, before=before, **arguments):
            if next(countdown):
                return put(key, content, **arguments)
            before[key] = [pod.bucket.get(each) for each in pod.bucket.keys(key)]
            journal.begin(f"{NAME}/{key}")
            pod.direct.put(key, content)
            for file in (journal.objects / NAME / key, *(journal.metadata / NAME / key).glob("meta/*")):
                file.write_bytes(damage(file.read_bytes()))
            raise Crash

        with monkeypatch.context() as patch, pytest.raises(Crash):
            patch.setattr(pod.bucket, "put_with", crash)
            work(generated)
        journal.recover(NAME)
        ((key, versions),) = before.items()
        assert [pod.bucket.get(each) for each in pod.bucket.keys(key)] == versions
        if versions:
            with pytest.raises(ObjectExists):
                pod.bucket.put_new(key, b"other")
        assert_intact_and_continue(generated)


@pytest.mark.variation
def test_restart_ignores_a_damaged_journal_and_ends_open_uploads(tmp_path):
    with GatewayPod(tmp_path) as pod:
        pod.bucket.put("a", b"kept")
        upload = Upload(pod.bucket, "large")
        upload.write(bytes(8 * MIB))
    Journal(pod.root).begin(f"{NAME}/ab")
    next(pod.root.glob("journal/*")).write_text(f"{NAME}/a")
    with pod:
        with pytest.raises(StepError, match="NoSuchUpload"):
            upload.finish()
        assert pod.bucket.keys("") == {"a": 4}


def test_no_client_sees_an_object_before_it_is_durable(tmp_path):
    written, synced = threading.Event(), threading.Event()

    class SlowDisk(Journal):
        def commit(self, path):
            written.set()
            synced.wait(60)
            super().commit(path)

    def clients(bucket):
        with ThreadPoolExecutor() as pool:
            calls = [pool.submit(bucket.put, "a/b", b"x")]
            assert written.wait(60)
            calls += [pool.submit(bucket.get, "a/b"), pool.submit(bucket.keys, "a/")]
            assert bucket.keys("other/") == {}
            early = wait(calls, timeout=1).done
            synced.set()
        assert not early and [call.result() for call in calls] == [None, b"x", {"a/b": 1}]

    async def serve(pod):
        application = web.Application()
        application.router.add_route("*", "/{path:.*}", Proxy(SlowDisk(pod.root), f"{pod.host}:7071").handle)
        runner = web.AppRunner(application)
        await runner.setup()
        await web.TCPSite(runner, pod.host, 7070).start()
        try:
            await asyncio.to_thread(clients, pod.bucket)
        finally:
            await runner.cleanup()

    with GatewayPod(tmp_path) as pod:
        pod.processes[0].kill()
        pod.processes[0].wait()
        asyncio.run(serve(pod))


@pytest.mark.soak
def test_power_loss_keeps_every_acknowledged_object(tmp_path, prepare):
    """A copy of a mounted image lacks whatever is only in the file system's page cache."""
    image, copy, archives = tmp_path / "image", tmp_path / "copy", []
    subprocess.run(["mkfs.ext4", "-q", "-N", "40000", image, "96M"], check=True)
    pod = GatewayPod(tmp_path / "volume")

    def keep_working(generated):
        with suppress(StepError):
            while True:
                work(generated)

    for seed in range(11):
        with mounted(tmp_path / "volume", "-o", "loop,noauto_da_alloc,commit=300", image) as folder:
            if not seed:
                prepare(folder)
            with ThreadPoolExecutor() as pool, pod:
                archives = archives or [GeneratedArchive(pod.bucket).add() for _ in range(4)]
                for generated in archives:
                    assert_intact_and_continue(generated)
                pool.map(keep_working, archives)
                time.sleep(random.Random(seed).uniform(0.1, 0.5))
            if seed % 2:  # Another program's fsync stores the names of new files without their content.
                with (folder / f"other-{seed}").open("w") as file:
                    os.fsync(file)
            shutil.copy(image, copy)
        copy.replace(image)


@pytest.mark.soak
def test_pruning_frees_a_completely_full_volume(tmp_path, prepare, api, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", str(api.settings.kubeconfig))
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    with mounted(tmp_path / "volume", "-t", "tmpfs", "-o", "size=40m", "tmpfs") as folder:
        prepare(folder)
        with GatewayPod(folder) as pod:
            for name, value in pod.environment.items():
                monkeypatch.setenv(name, value)
            generated, findings = GeneratedArchive(pod.bucket, days=2), {}
            with pytest.raises(StorageFull, match="backup volume is full"):
                while True:
                    generated.back_up(generated.add(size=MIB).last.number)
                    (finding,) = check_backup_volume(generated.cluster, backup_bytes=0)
                    findings[finding.severity] = finding
                    if finding.severity == "ok":
                        (tight,) = check_backup_volume(generated.cluster, 40 * MIB)
                        assert tight.severity == "warning" and "Enlarge the claim" in tight.run
            assert list(findings) == ["ok", "warning", "critical"]
            with pytest.raises(OSError, match="No space"):
                (folder / "other").write_bytes(bytes(40 * MIB))
            assert shutil.disk_usage(folder).free == 0
            advice = findings["warning"].advice[0]
            assert advice.parameters == {"cluster": generated.cluster, "dry-run": "true"}
            for dry_run in (True, False):
                options = PruneBackupsOptions(
                    namespace="tiphys", cluster=generated.cluster, dry_run=dry_run, keep_last=3
                )
                assert prune_backups.function(options).removed > 20
            pod.bucket.put("runs/prune/report.json", b"{}")
            generated.add(size=MIB)
            assert (
                check_backup_volume(generated.cluster, backup_bytes=0)[0].severity == "ok"
                and (pod.root / "reserve").exists()
            )
        assert "cannot reach the gateway" in check_backup_volume(generated.cluster, backup_bytes=0)[0].seen
