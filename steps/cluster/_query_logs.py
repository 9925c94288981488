"""Keeps a session that polls out of the server's query logs."""

NO_QUERY_LOGS = "sql_log_off = ON, min_examined_row_limit = 4294967295"
"""SET SESSION clause. The row limit also overrides `log_queries_not_using_indexes`, unlike `long_query_time`."""
