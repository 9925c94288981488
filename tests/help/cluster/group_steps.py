"""Runs steps in this process on the cluster of `group_cluster`."""

import itertools

from steps.backups.dump_format.server_schema import Selection
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from steps.core import advice
from steps.core.registry import find_step
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import wait_for_a_free_name
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as

SECRET = "demo-shop-db"
RUNS = (f"run-{number}" for number in itertools.count())


def run(runbook, **parameters):
    """Run a step, and return its outputs and its advice."""
    advice.take_offered()
    values = {"namespace": "tiphys", "cluster": "demo"} | ({} if runbook == "restore" else {"workflow": next(RUNS)})
    arguments = [f"--{name.replace('_', '-')}={value}" for name, value in (values | parameters).items()]
    command = find_step(runbook)
    return command.call(**command.make_context("step", arguments).params), advice.take_offered() or []


def backup(kube, bucket, selection=None):
    wait_for_a_free_name()
    topology = read_topology(ClusterHandle(kube, "demo", ROOT))
    return back_up(BackupJob(topology, ROOT, bucket, "tiphys", selection or Selection(), parallel=1))[0].name


def login(kube, secret=SECRET):
    values = kube.secret(secret)
    return login_as(values["user"], values["password"])
