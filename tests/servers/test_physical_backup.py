"""Physical backups of a real server in a real S3, and real clones from them."""

import pytest
from mysql_group import ROOT
from physical_help import COPY, DONOR, KEY, SOURCE, clone_from, clone_server, contents, fill, gtids, opened, sql, take

from steps.physical.donor import serve


@pytest.fixture(scope="module", autouse=True)
def key():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(*next(iter(KEY.items())))
        yield


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    with clone_server(tmp_path_factory.mktemp("physical") / "source", SOURCE) as server:
        fill(SOURCE, "shop.orders", 8)
        sql(SOURCE, "CREATE TABLE shop.`é x` (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 3")
        yield server


@pytest.fixture(scope="module")
def stored(original, bucket):
    return opened(bucket, take(bucket).name)


def test_server_that_clones_the_donor_has_the_data_and_gtids_of_the_source(stored, tmp_path):
    with serve(stored, DONOR) as donor:
        data = clone_from(donor, tmp_path / "data")
        assert (donor.completed, donor.stage, donor.failure, donor.sent) == (1, "DONE", None, donor.total)
    with clone_server(tmp_path / "copy", COPY, data):
        assert contents(COPY) == contents(SOURCE) != {}
        assert gtids(COPY) == stored.manifest.gtid_executed == stored.manifest.gtid_after != ""
    assert vars(stored.root_account()) == {"user": "root", "host": "%", "password": ROOT.password}
