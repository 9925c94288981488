"""Version numbers around that of the MySQL under test, for tests of upgrades."""

from tiphys.local.mysql import packages

INSTALLED = packages.ensure().version
_major, _minor, _patch = map(int, INSTALLED.split("."))
PREVIOUS, NEXT, AFTER_NEXT = (f"{_major}.{_minor}.{_patch + step}" for step in (-1, 1, 2))
PREVIOUS_SERIES = f"{_major}.{_minor - 1}.0"
NEXT_MAJOR = f"{_major + 1}.0.0"
