"""Tests of the scopes that are derived for the webhook's routes."""

from eventsources.scopes import DEFAULT_SCOPES, recorded_scopes, route_scopes
from tests.help.workflows.roles import documents


def test_every_route_has_a_scope():
    (source,) = documents("eventsources/runbooks.yaml")
    assert source["spec"]["webhook"].keys() == route_scopes().keys()


def test_only_these_routes_are_not_changes():
    harmless = dict.fromkeys(("backup", "check-cluster", "incident-report"), "harmless")
    others = {route: scope for route, scope in route_scopes().items() if scope != "changes"}
    assert others == {"alertmanager": "alerts", **harmless}


def test_token_for_alerts_opens_no_other_route_in_the_manifests():
    (source,) = documents("eventsources/runbooks.yaml")
    secrets = {name: route["authSecret"]["name"] for name, route in source["spec"]["webhook"].items()}
    assert secrets.pop("alertmanager") == "tiphys-webhook-alerts"
    assert set(secrets.values()) == {"tiphys-webhook"}
    (settings,) = documents("settings.yaml")
    assert recorded_scopes(settings["metadata"]["annotations"]) == list(DEFAULT_SCOPES)
