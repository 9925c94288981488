"""Runs a SQL file that is not a plain dump on a scratch server, and stages the result on the cluster."""
