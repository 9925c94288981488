"""Imports the output of real dump tools into a group, and compares every member with the source."""

import pytest

from steps.clients.mysql.connection import query, session
from tests.help.mysql.dump_sources import SCHEMAS, describe, installation_names, installation_of, source_server
from tests.help.mysql.group import ROOT, as_new
from tests.help.runbooks.import_sql import DUMP_OPTIONS, import_text

pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]

ROW_OPTIONS = ("--hex-blob", "--skip-extended-insert", "--complete-insert", "--replace", "--no-autocommit")


@pytest.mark.parametrize("gtids", [True, False], ids=["gtids", "no-gtids"])
@pytest.mark.parametrize("name", installation_names())
def test_every_member_equals_the_source(name, gtids, group, bucket, tmp_path):
    with source_server(installation_of(name), tmp_path, gtids) as source:
        options = (*DUMP_OPTIONS, *(("--master-data", "--gtid") if gtids and source.is_mariadb else ()))
        dumps = [
            source.run("mysqldump", *options, "--databases", *SCHEMAS),
            source.run("mysqldump", *options, *ROW_OPTIONS, "--all-databases"),
        ]
        with source.connect() as connection:
            expected = describe(connection, source.is_mariadb)
    assert (b"GTID_PURGED" in dumps[0] or b"gtid_slave_pos" in dumps[0]) == gtids
    assert len(expected["`shop`.`bytes`", "rows"]) == 257

    for dump in dumps:
        try:
            result = import_text(bucket, group, dump)

            assert (result.missing, result.notes) == ([], [])
            for server in group:
                with session(server.address, 3306, ROOT) as connection:
                    assert describe(connection, source.is_mariadb) == expected, server.address
            with session(group[0].address, 3306, ROOT) as connection:
                events = dict(query(connection, "SELECT event_name, status FROM information_schema.events"))
            assert events == {"tidy": "ENABLED", "paused": "DISABLED"}
        finally:
            as_new(group[0])
