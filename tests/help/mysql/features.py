"""Features that not every supported MySQL version has. A test may be skipped on a version only through this module."""

import pytest

from tests.help.suite.results import MISSING_FEATURE
from tiphys.local.mysql import packages

INTRODUCED = {
    "VECTOR": (9, 0),
    "performance_schema.variables_metadata": (9, 0),
    "CREATE VIEW IF NOT EXISTS": (9, 1),
    "libraries": (9, 2),
    "logged cascades": (9, 6),
    "MASKING POLICY": (9, 7),
}
"""The first release series that has each feature."""


def has_feature(feature):
    """Return whether the MySQL version under test has a feature in `INTRODUCED`."""
    return tuple(map(int, packages.ensure().version.split("."))) >= INTRODUCED[feature]


def require_feature(feature):
    """Skip the test if the MySQL version under test lacks a feature."""
    if not has_feature(feature):
        major, minor = INTRODUCED[feature]
        pytest.skip(f"{MISSING_FEATURE} {major}.{minor}: {feature}")


def without_vectors(statement):
    """Return a statement in which VECTOR columns and values are binary strings if the MySQL under test lacks VECTOR."""
    if has_feature("VECTOR"):
        return statement
    return statement.replace("STRING_TO_VECTOR(", "(").replace("VECTOR(3)", "VARBINARY(30)")


def if_feature(feature, *items):
    """Return `items`, or no items if the MySQL version under test lacks the feature."""
    return items if has_feature(feature) else ()
