"""Tests of the numbers in check-cluster's Prometheus file."""

import pytest

from steps.orchestration.inspection.metrics import Gauge, exposition


@pytest.mark.parametrize("value", [1798287705, 53687091201, 1234567.891, 0.4, 0, 1e-07])
def test_exposition_keeps_every_digit(value):
    assert exposition([Gauge("size", "a size", value, {"pod": "db-0"})]).endswith(f'size{{pod="db-0"}} {value}\n')
