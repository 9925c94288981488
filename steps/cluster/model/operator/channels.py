"""The replication channels that the operator creates through MySQL Shell."""

SHELL_CHANNELS = ("mysqlsh.test", "__mysql_innodb_cluster_creating_cluster__")
"""Temporary replication channels that MySQL Shell uses while it creates a group.

They must be kept, because creating the group fails if `mysqlsh.test` is removed.
"""
