"""The Grafana dashboard, example alerts and docs page for the metrics in :mod:`workflows.building.metrics`.

:mod:`tiphys.rendering` writes the files.
"""
