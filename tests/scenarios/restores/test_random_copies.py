"""Copies a random application in each way, and checks that every run names whatever behaves differently afterwards."""

import os
from contextlib import ExitStack

import pytest

from steps.clients.mysql.connection import query
from tests.help.mysql.random_application import SCHEMA, RandomApplication
from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import Shop, connect
from tests.scenarios.conformance.conformance_cluster import Subject

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3600)]

SEEDS = [int(seed) for seed in os.environ.get("TIPHYS_SOAK_SEEDS", "").replace(",", " ").split()] or range(1, 6)
SMALL = {"servers": 1, "routers": 0}


class Copies:
    """Collects the differences between the source and its copies that no output names."""

    def __init__(self, source, application):
        self.source = source
        self.platform = source.platform
        self.application = application
        self.expected = {}
        self.unnamed = []

    def execute(self, statements):
        with connect(self.platform, self.source.name) as connection:
            for statement in statements:
                query(connection, statement)

    def observe(self, cluster):
        with connect(self.platform, cluster) as connection:
            return self.application.observe(connection)

    def compare(self, way, done, observed):
        result = " ".join(done.outputs.values())
        different = [probe for probe in self.expected if observed[probe] != self.expected[probe]]
        print(f"{way}: {done.phase}, {len(different)} of {len(self.expected)} statements differ")
        self.unnamed += [
            f"{way}: {probe.statement} gives {observed[probe]} instead of {self.expected[probe]}. Result: {result}"
            for probe in different
            if not any(cause in result for cause in probe.causes)
        ]

    def check(self, way, runbook, *, is_deployed=False, **parameters):
        copy = Subject(self.platform, None, "copy")
        with ExitStack() as cleanup:
            cleanup.callback(copy.delete)
            if is_deployed:
                self.platform.succeeds("deploy-cluster", cluster=copy.name, join_guard="off", **SMALL)
            done = self.platform.succeeds(runbook, cluster=copy.name, **parameters)
            self.compare(way, done, self.observe(copy.name))


@pytest.mark.parametrize("seed", SEEDS)
def test_every_difference_of_a_copy_is_named(platform, backup_key, request, seed):
    application = RandomApplication(seed)
    source = Subject(platform, None, "source")
    request.addfinalizer(source.delete)
    name, copies = source.name, Copies(source, application)
    mycnf = f"{UNSYNCED};{application.mycnf}"
    platform.succeeds("deploy-cluster", cluster=name, mycnf=mycnf, join_guard="off", **SMALL)
    copies.execute([*application.installation(), *application.changes()])
    shop = Shop(platform, name)
    shop.archive("on")
    preparation, outcome = application.prepared_transaction()
    copies.execute(preparation)
    early = platform.succeeds("backup", cluster=name).outputs["backup"]
    copies.execute([outcome, *application.changes()])
    dump = platform.succeeds("backup", cluster=name).outputs["backup"]
    physical = platform.succeeds("backup", cluster=name, method="physical").outputs["backup"]
    shop.wait_until_archived()
    copies.expected = copies.observe(name)

    new = {"create": "true", "accept_missing": "true", "join_guard": "off", **SMALL}
    copies.check("dump", "restore", backup=dump, **new)
    copies.check("dump with like", "restore", backup=dump, like="backup", **new)
    copies.check("one schema", "restore", backup=dump, schemas=SCHEMA, like=name, **new)
    copies.check("existing cluster", "restore", backup=dump, accept_missing="true", is_deployed=True)
    copies.check("replay", "restore", backup=early, until="latest", like="backup", **new)
    copies.check("physical", "restore", backup=physical, **new)
    move = {"follow": "false", "rehearse": "false", "accept": "time-zone"}
    copies.check("move", "migrate-in", from_cluster=name, is_deployed=True, **move)
    copies.check("standby", "create-standby", from_cluster=name, backup=early, like="backup", **SMALL)

    source.delete()
    done = platform.succeeds("restore", cluster=name, create="true", backup="latest")
    observed = copies.observe(name)
    copies.compare("successor", done, observed)
    assert not copies.unnamed, "\n".join(copies.unnamed)
    assert observed == copies.expected
