"""Reads table definitions from the live cluster, at an address that the user provides."""

import re

import click

from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, Connection, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster
from steps.core.polling import poll
from tiphys.clients.user import UserClient

CATCH_UP_SECONDS = 30


def show_create_table(connection: Connection, name: Name) -> tuple[str, GtidSet]:
    """Return a table's CREATE TABLE statement, and the server's `gtid_executed` just after it was read."""
    query(connection, "SET sql_mode = '', show_gipk_in_create_table_and_information_schema = ON")
    sql = query(connection, f"SHOW CREATE TABLE {name.sql}")[0][1]
    return str(sql), GtidSet.parse(str(query(connection, "SELECT @@GLOBAL.gtid_executed")[0][0]))


class LiveServer:
    """A server or Router of a cluster, which is accessed with the cluster's root account."""

    def __init__(self, api: UserClient, cluster: str, address: str) -> None:
        match = re.fullmatch(r"(?:\[([\da-fA-F:]+)\]|([\w.-]+))(?::(\d{1,5}))?", address)
        if not match or not 0 < int(match[3] or SERVER_PORT) < 1 << 16:
            raise click.UsageError(f"--mysql={address} is not an address. Use HOST:PORT, such as 127.0.0.1:3306.")
        self._api, self._cluster = api, cluster
        self._host, self._port = match[1] or match[2], int(match[3] or SERVER_PORT)

    def create_table(self, name: Name) -> tuple[str, GtidSet]:
        """Return a table's CREATE TABLE statement, and the server's `gtid_executed` just after it was read."""
        clusters = {name_of(item): item for item in self._api.all("innodbclusters")}
        if self._cluster not in clusters:
            raise NotFound(f"the InnoDBCluster {self._cluster} no longer exists, so its password is unknown")
        credentials = root_credentials(self._api, Cluster(clusters[self._cluster]))
        with session(self._host, self._port, credentials, what="the live server") as connection:
            return show_create_table(connection, name)

    @staticmethod
    def wait_until_archived(archive: Archive, executed: GtidSet) -> Extent:
        """Wait up to `CATCH_UP_SECONDS` for the GTID set `executed` to be archived.

        Returns the range that the archive now covers, even if the wait timed out.
        """
        for _ in poll(CATCH_UP_SECONDS, interval=1):
            if archive.extent().last.known.contains(executed):
                break
        return archive.extent()
