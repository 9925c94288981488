"""A source and a cluster between which tests run the steps of a move."""

import itertools
import pkgutil
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from steps.backups.loading.write_set_history import HISTORY
from steps.clients.kube.api import ExecResult
from steps.clients.mysql.connection import session
from steps.cluster.health.move import check_move
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import last_move, store
from steps.cluster.state.move_channel import CHANNEL
from steps.cluster.state.restores.recovery import remove_channel
from steps.cluster.state.waiting import read_cluster
from steps.core import advice
from steps.core.errors import StepError
from steps.core.registry import steps_of
from steps.runbooks.cut_over.step import cut_over, cut_over_preflight
from steps.runbooks.migrate_in.step import migrate_in
from tests.help import PROJECT
from tests.help.backups.physical import s3_environment
from tests.help.cluster.group_cluster import make_cluster
from tests.help.local.apiserver import ApiServer, object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, Server, as_new, mysql_group
from tests.help.mysql.moving_shop import APP, Ledger, open_shop, secret_of, source_server, sql

RUNS = (f"run-{number}" for number in itertools.count())


def call(command, **parameters):
    advice.take_offered()
    values = {"namespace": "tiphys", "cluster": "demo", "workflow": next(RUNS)} | parameters
    if "workflow" not in command.internal:
        del values["workflow"]
    arguments = [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]
    return command.call(**command.make_context("step", arguments).params)


def migrate(**parameters):
    return call(migrate_in, **{"source": "old", "rehearse": False} | parameters)


def compare(**parameters):
    return call(cut_over_preflight, **{"max_lag_seconds": 60} | parameters)


def switch(**parameters):
    return call(cut_over, **{"max_lag_seconds": 60} | parameters)


def follow(entry):
    """Run the first step of the runbook that an advice names."""
    without_operator = {"rehearse": False} if entry.runbook == "migrate-in" else {}
    return call(steps_of(entry.runbook)[0], **without_operator | dict(entry.parameters))


def can_write(server, login=APP):
    try:
        sql(server, "DELETE FROM shop.fixed WHERE id = 0", login=login)
    except StepError:
        return False
    return True


@contextmanager
def interrupted(name, error):
    """Expect the block to be interrupted after its first call of a function."""
    function = pkgutil.resolve_name(name)

    def fail(*arguments, **options):
        function(*arguments, **options)
        raise error("interrupted")

    with pytest.MonkeyPatch.context() as patch, pytest.raises(error, match="interrupted"):
        patch.setattr(name, fail)
        yield


def kill_after(name, step, **parameters):
    """Run `migrate`, `compare` or `switch` in a process that gets SIGKILL after its first call of a function."""
    program = f"""
import os
from tests.help.runbooks.moves import *
function = pkgutil.resolve_name({name!r})
pytest.MonkeyPatch().setattr({name!r}, lambda *a, **k: (function(*a, **k), os.kill(os.getpid(), 9)))
{step.__name__}(**{ {"workflow": "killed"} | parameters!r})
"""
    assert subprocess.run([sys.executable, "-c", program], cwd=PROJECT).returncode == -9


@dataclass
class Sides:
    kube: Kube
    source: Server
    members: list[Server]

    @property
    def target(self):
        return self.members[0]

    @property
    def move(self):
        return last_move(self.kube.cluster("demo"))

    def ledger(self, rate=10):
        """Return clients for all servers. The default rate lets the channel catch up even on an overloaded machine."""
        return Ledger(*((each.address, 3306) for each in (self.source, *self.members)), rate=rate)

    def finding(self):
        (found,) = check_move(read_cluster(ClusterHandle(self.kube, "demo", ROOT)), ROOT, 30)
        return found

    def set_secret(self, **changes):
        if self.kube.find("secrets", "old"):
            self.kube.delete("secrets", "old")
        self.kube.create("secrets", object_of("Secret", "old", stringData=secret_of(self.source) | changes))

    def reset(self):
        if lock := cluster_lock.read(self.kube.cluster("demo")):
            cluster_lock.release(ClusterHandle(self.kube, "demo"), lock.workflow)
        store(self.kube, self.kube.cluster("demo"), None)
        with session(self.target.address, 3306, ROOT) as connection:
            remove_channel(connection, CHANNEL)
        as_new(self.target)
        sql(self.target, "RESET PERSIST", "SET GLOBAL local_infile = OFF")
        open_shop(self.source)
        self.set_secret()
        return self

    def assert_clean(self):
        for member in self.members:
            assert not sql(member, f"SELECT 1 FROM mysql.slave_master_info WHERE channel_name = '{CHANNEL}'")
            assert not sql(
                member, "SELECT 1 FROM performance_schema.persisted_variables WHERE variable_name LIKE 'skip%'"
            )
            assert sql(member, "SELECT @@replica_parallel_workers") == [(4,)]
            assert sql(member, f"SELECT @@{HISTORY} IN (25000, 10000000)") == [(1,)]
        assert sql(self.target, "SELECT @@local_infile AND NOT @@read_only") == [(0,)]


def execute_here(_kube, _pod, _container, command, stdin="", **_):
    """Run a pod's command on this machine, where its server runs."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True)
    return ExecResult(done.returncode, done.stdout, done.stderr)


@contextmanager
def both_sides(folder, bucket, size=1, version=""):
    """Run a source with the shop, and an empty cluster named demo."""
    network = own_subnet(61)
    (folder / "api").mkdir()
    with (
        pytest.MonkeyPatch.context() as patch,
        ApiServer(folder / "api") as api,
        api.connect() as kube,
        source_server(folder / "source", f"{network}.9", version) as source,
        mysql_group(folder, [f"{network}.{number + 1}" for number in range(size)]) as members,
    ):
        for name, value in (s3_environment(bucket) | {"STEP_OUTPUTS": str(folder)}).items():
            patch.setenv(name, value)
        patch.setattr(Kube, "execute", execute_here)
        make_cluster(kube)
        kube.patch_cluster("demo", {"spec": {"instances": size}})
        for number, member in itertools.zip_longest(range(3), members):
            if member:
                kube.patch("pods", f"demo-{number}", {"status": {"podIP": member.address}}, subresource="status")
            else:
                kube.delete("pods", f"demo-{number}", grace_seconds=0)
        yield Sides(kube, source, members).reset()


@pytest.fixture(scope="module")
def shared_sides(tmp_path_factory, bucket):
    with both_sides(tmp_path_factory.mktemp("move"), bucket) as running:
        yield running


@pytest.fixture
def sides(shared_sides):
    return shared_sides.reset()
