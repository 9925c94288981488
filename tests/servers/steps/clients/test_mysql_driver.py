"""Tests of the MySQL driver's subclass against a real server."""

import socket

from steps.clients.mysql.connection import SERVER_PORT, WORKFLOW_ATTRIBUTE, query, session
from tests.help.mysql.group import ROOT


def test_login_works_with_the_longest_names_of_a_pod_and_a_workflow(server, monkeypatch):
    monkeypatch.setattr(socket, "gethostname", lambda: "p" * 64)
    monkeypatch.setenv("TIPHYS_WORKFLOW", "w" * 63)
    with session(server.address, SERVER_PORT, ROOT) as connection:
        attributes = dict(
            query(
                connection,
                "SELECT attr_name, attr_value FROM performance_schema.session_connect_attrs"
                " WHERE processlist_id = CONNECTION_ID()",
            )
        )
    assert (attributes["_source_host"], attributes[WORKFLOW_ATTRIBUTE]) == ("p" * 64, "w" * 63)
