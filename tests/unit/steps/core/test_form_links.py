"""Tests of the links from advice to a prefilled form of the Argo UI."""

from urllib.parse import parse_qsl, urlsplit

import pytest

from steps.core.advice import Advice, check_cluster, manual
from steps.core.submission import UI_VARIABLE, form_link, form_url
from steps.orchestration.notify.wording import Wording

UI = "https://argo.example.com/"


@pytest.mark.parametrize("given", [{}, {"dry-run": "false"}])
def test_link_is_a_dry_run_and_keeps_the_values(given):
    text = 'a&b="c" #+'
    link = urlsplit(form_url(Advice(reason="", runbook="restore", parameters={"tables": text, **given}), UI, "orders"))
    query = dict(parse_qsl(link.query))
    assert (link.path, query["parameters[tables]"], query["parameters[dry-run]"]) == ("/workflows/orders", text, "true")


@pytest.mark.parametrize(
    "ui, advice, is_linked",
    [
        (UI, check_cluster("a"), True),
        (" argo.example.com:2746/ ", check_cluster("a"), True),
        (UI, manual("Wait.", ""), False),
        ("", check_cluster("a"), False),
        ("javascript:", check_cluster("a"), False),
    ],
)
def test_report_links_only_a_runbook_and_only_to_a_web_address(monkeypatch, ui, advice, is_linked):
    monkeypatch.setenv(UI_VARIABLE, ui)
    html = form_link(advice, "orders")
    assert ("<a href=" in html) is is_linked and "dry-run" not in html


@pytest.mark.parametrize("length, is_linked", [(10, True), (600, False)])
def test_notification_has_a_whole_link_or_none(length, is_linked):
    advice = Advice(reason="Why.", runbook="restore", parameters={"tables": "a" * length})
    text = Wording("orders", UI, "")._next(advice)
    assert text.endswith(form_url(advice, UI, "orders") if is_linked else "--wait")
