"""Reads a SQL file without a database connection.

The file is read twice, each time with `split(decoded(chunks))`. The first pass, `survey`, finds what the file creates
and what must be refused. The second pass, `actions`, yields the statements to run.
"""
