"""Determines how skipped transactions and excluded tables affect the rest of a replay.

MySQL's applier finds columns by position and rows by key, without checking that they match the source. If the restored
copy differs from the source, the applier can therefore write wrong data without reporting an error.

Before the replay, `analysis` reads the transactions and tracks the objects on both servers. The result is a
`script.Script`, which lists the necessary edits to the events and the conflicts that no edit can resolve. During the
replay, `editor` applies those edits.
"""
