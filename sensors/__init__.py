"""Argo Sensors that map events to runbooks and their parameters, one per file.

A module's `build()` function returns one manifest, whose name matches the file name. See :mod:`eventsources` for why
the manifests are plain dictionaries. A module whose Sensor may have to be split also has `build_all()`.
"""
