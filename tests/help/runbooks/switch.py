"""Runs the step of switch-primary in this process."""

from typing import Any

from steps.runbooks.switch_primary.step import SwitchPrimaryOutputs, switch_primary

NO_APP = {"app_url": None, "app_verify_tls": True}


def switch(
    to: str | None = None, *, measure: bool = False, dry_run: bool = False, **given: Any
) -> SwitchPrimaryOutputs:
    values = {"transaction_seconds": 20, "timeout_seconds": 60, "workflow": "switch-1", **NO_APP, **given}
    result = switch_primary.call(namespace="tiphys", cluster="demo", to=to, measure=measure, dry_run=dry_run, **values)
    assert isinstance(result, SwitchPrimaryOutputs)
    return result
