"""Fills a member's file system, a small tmpfs, and recovers with purge-binlogs."""

import errno
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from steps.backups.purging.survey import survey
from steps.clients.mysql.binlog.stream import SourceLost, follow
from steps.clients.mysql.connection import query
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.orchestration.inspection.examine import examine
from tests.help.backups.purge import execute_here, make_members, names, purge, write_files
from tests.help.cluster.group_cluster import run
from tests.help.local.platform import free_ports
from tests.help.mysql import group as mysql_group
from tests.help.mysql.group import ROOT, THREE, Server
from tests.help.mysql.keyring import with_keyring
from tests.help.waiting import eventually

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]
INSIDE = "TIPHYS_TEST_MOUNT_NAMESPACE"
FILE_BYTES = 8 << 20


def start_group(folder, small, stack):
    """Start two members. The data of member number `small` is on a tmpfs."""
    mysql_group.mysql_packages.ensure()
    servers, ports = [], free_ports(2)
    for number, port in enumerate(ports):
        place = folder / f"m{number}"
        place.mkdir()
        server = Server(place, THREE[number], 100 + number, ports, port)
        (place / "my.cnf").write_text(mysql_group.SETTINGS + "innodb_redo_log_capacity=64M\n")
        if number == small:
            seed = (place / "data").rename(place / "seed")
            (place / "data").mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", place / "data"], check=True)
            shutil.copytree(seed, place / "data", dirs_exist_ok=True)
        stack.callback(server.discard)
        server.start()
        servers.append(server)
    for number, server in enumerate(servers):
        server.wait()
        server.prepare()
        server.join(bootstrap=number == 0)
    mysql_group.register(servers)
    return servers


def fill(folder):
    with (folder / "filler").open("ab", buffering=0) as file, pytest.raises(OSError) as raised:
        while True:
            file.write(bytes(1 << 20))
    assert raised.value.errno == errno.ENOSPC and shutil.disk_usage(folder).free == 0


def send(server, statement):
    with closing(server.connect(read_timeout=600)) as connection:
        return query(connection, statement)


def is_waiting(server):
    return "Disk is full writing" in (server.folder / "error.log").read_text()


def blocked_primary(servers, kube, pool):
    """A client's write waits for space, and holds the binary log's lock."""
    fill(servers[0].folder / "data")
    write = pool.submit(send, servers[0], "DELETE FROM purged.t LIMIT 1")
    eventually(lambda: is_waiting(servers[0]))
    with pytest.raises(StepError, match="demo-0 is still full"):
        purge("24h")
    (disk,) = [
        each for each in examine(ClusterHandle(kube, "demo"), "no bucket").of("critical") if each.check == "disk"
    ]
    print(disk, purge(timeout_seconds=180).summary, sep="\n")
    assert "demo-0: 100%" in disk.seen and "purging frees" in disk.run
    write.result()


def blocked_secondary(servers, _kube, pool):
    """A manual PURGE waits for space and holds the lock of the index. The member cannot write its relay log."""
    second = names(servers[1])[1]
    fill(servers[1].folder / "data")
    manual = pool.submit(send, servers[1], f"PURGE BINARY LOGS TO '{second}'")
    eventually(lambda: is_waiting(servers[1]))
    run(servers[0], "DELETE FROM purged.t LIMIT 1")
    print(purge(timeout_seconds=180).summary)
    manual.result()


def restart_after_truncation(servers, kube, _pool):
    """The step is killed after it has truncated a file, and the server crashes."""
    member = survey(kube, kube.cluster("demo"), ROOT).members[1]
    for entry, file in zip(member.listing.entries[:2], member.files, strict=False):
        member.volume.truncate(entry, file.header_bytes)
    run(servers[1], "STOP GROUP_REPLICATION")
    servers[1].kill()
    servers[1].start()
    servers[1].wait()
    servers[1].join()
    assert run(servers[1], "SELECT @@gtid_purged") == [("",)]
    fill(servers[1].folder / "data")
    print(purge().summary)


def encrypted_files(servers, kube, _pool):
    """The headers can be read only through SQL, and a truncated file must keep its encryption header."""
    run(servers[0], "SET GLOBAL binlog_encryption = ON")
    write_files(servers, 3, FILE_BYTES)
    purge()
    write_files(servers, 3, FILE_BYTES)
    member = survey(kube, kube.cluster("demo"), ROOT).members[0]
    member.volume.truncate(member.listing.entries[0], member.files[0].header_bytes)
    with pytest.raises(SourceLost), follow(servers[0].address, ROOT, member.files[0].previous, False) as stream:
        next(stream.reader.transactions())
    fill(servers[0].folder / "data")
    print(purge().summary)


@pytest.mark.parametrize(
    ("small", "story"),
    [(0, blocked_primary), (1, blocked_secondary), (1, restart_after_truncation), (0, encrypted_files)],
)
def test_full_member_recovers(small, story, request, tmp_path, monkeypatch):
    if INSIDE not in os.environ:
        unshare = ["unshare", "--map-root-user", "--mount"]
        probe = subprocess.run([*unshare, "mount", "-t", "tmpfs", "tmpfs", tmp_path], capture_output=True, text=True)
        if probe.returncode:
            pytest.skip(f"cannot mount a tmpfs here: {probe.stderr.strip()}")
        # Repeat this test in a private mount namespace, whose mounts end with its processes.
        command = [*unshare, sys.executable, "-m", "pytest", "-qs", "-m", "soak"]
        options = [f"--basetemp={tmp_path / 'in'}", request.node.nodeid]
        inner = subprocess.run([*command, *options], env={**os.environ, INSIDE: "1"}, check=False)
        assert inner.returncode == 0
        return
    kube = request.getfixturevalue("kube")
    monkeypatch.setattr(Kube, "execute", execute_here)
    if story is encrypted_files:
        (tmp_path / "bin").mkdir()
        installation = with_keyring(mysql_group.mysql_packages.find(), tmp_path / "bin")
        monkeypatch.setattr(mysql_group.mysql_packages, "find", lambda: installation)
    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        servers = start_group(tmp_path, small, stack)
        make_members(kube, servers)
        write_files(servers, 5, FILE_BYTES)
        story(servers, kube, pool)

        write_files(servers, 1)
        assert shutil.disk_usage(servers[small].folder / "data").free > 2 * FILE_BYTES
        assert len({run(server, "CHECKSUM TABLE purged.t")[0] for server in servers}) == 1
        states = run(servers[0], "SELECT member_state FROM performance_schema.replication_group_members")
        assert states == [("ONLINE",), ("ONLINE",)]
