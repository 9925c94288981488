"""Follows docs/argo-ui.md in a browser, and saves its screenshots among the results."""

import re

import pytest

from steps.clients.kube.workflows import nodes_of
from steps.core.submission import form_url, submit
from tests.help import PROJECT
from tests.help.e2e.argo_ui import CONFIRM, QUESTION_MARK, argo_ui, choose, fill_approval
from tests.scenarios.conformance.busy_cases import primary

pytestmark = [pytest.mark.kubernetes, pytest.mark.variation, pytest.mark.timeout(2400)]

SUBMIT = "//button[normalize-space()='Submit']"


@pytest.fixture
def ui(platform):
    """Yield a browser and the address of an Argo Server, which acts with the token of the browser's user."""
    platform.kubectl("create", "serviceaccount", "person")
    rights = ("--verb=get,list,watch,create,update,patch", "--resource=workflows,workflowtemplates")
    platform.kubectl("create", "role", "person", *rights)
    platform.kubectl(
        "create", "rolebinding", "person", "--role=person", f"--serviceaccount={platform.namespace}:person"
    )
    token = platform.kubectl("create", "token", "person").strip()
    with argo_ui(platform, token) as opened:
        yield opened
    platform.kubectl("delete", "serviceaccount/person", "role/person", "rolebinding/person")


def test_follow_a_link_submit_and_approve(ui, runs, platform, subject, options):
    browser, url = ui
    subject.kube.label("innodbclusters", subject.name, {"tiphys.dev/protected": "on"})
    runs.cleanup.callback(subject.kube.label, "innodbclusters", subject.name, {"tiphys.dev/protected": None})
    target = subject.wait_until_healthy().secondaries[0].pod
    link = form_url(submit("switch-primary", "", cluster=subject.name, to=target), url, platform.namespace)

    browser.open(link)
    browser.click("//label[.='cluster']")
    browser.save_screenshot(options.results / "ui-submit.png")
    rehearsal = platform.ended(platform.next_run("switch-primary", lambda: browser.click(SUBMIT)))
    assert rehearsal.phase == "Succeeded" and primary(subject) != [target]

    browser.open(link)
    choose(browser, "dry-run", "false")
    name = platform.next_run("switch-primary", lambda: browser.click(SUBMIT))
    fill_approval(browser, url, platform, name)
    browser.hover(QUESTION_MARK)
    browser.wait_for_text(f"to {target}")
    browser.save_screenshot(options.results / "ui-approve.png")
    browser.click(CONFIRM)
    assert platform.ended(name).phase == "Succeeded" and primary(subject) == [target]

    for bookmark in re.findall(r"`(/workflow\S+)`", (PROJECT / "docs/argo-ui.md").read_text()):
        browser.open(url + bookmark.replace("orders", platform.namespace).replace("shop", subject.name))
        browser.wait_for_text("Switch")
        assert not re.search(r"\b(reap|schedule.binlogs)\b", browser.text(), re.IGNORECASE)


def test_mistyped_cluster_is_explained_by_its_step(ui, platform, options):
    browser, url = ui
    browser.open(form_url(submit("check-cluster", "", cluster="shop"), url, platform.namespace) + "%20db")
    done = platform.ended(platform.next_run("check-cluster", lambda: browser.click(SUBMIT)))
    [node] = [each for each in nodes_of(done.workflow).values() if (each["type"], each["phase"]) == ("Pod", "Failed")]
    browser.open(f"{url}/workflows/{platform.namespace}/{done.name}?nodeId={node['id']}")
    browser.wait_for_text("exit code 2")
    browser.save_screenshot(options.results / "ui-failure.png")
