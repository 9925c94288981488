"""Follows docs/argo-ui.md in a browser, and saves its screenshots among the results."""

import re

import pytest

from steps.clients.kube.workflows import nodes_of, suspended_nodes
from steps.core.submission import form_url, submit
from tests.help import PROJECT
from tests.help.e2e.browser import chromium, serving
from tests.help.programs.needed_programs import require
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.conformance.busy_cases import primary

pytestmark = [pytest.mark.kubernetes, pytest.mark.variation, pytest.mark.timeout(2400)]

WITHOUT_DIALOGS = {f"{name}_MODAL": "false" for name in ("FEEDBACK", "FIRST_TIME_USER", "NEW_VERSION")}
SUBMIT = "//button[normalize-space()='Submit']"


@pytest.fixture
def ui(platform):
    """Yield a browser and the address of an Argo Server, which acts with the token of the browser's user."""
    platform.kubectl("create", "configmap", "argo-server")
    platform.kubectl("create", "serviceaccount", "person")
    rights = ("--verb=get,list,watch,create,update", "--resource=workflows,workflowtemplates")
    platform.kubectl("create", "role", "person", *rights)
    platform.kubectl(
        "create", "rolebinding", "person", "--role=person", f"--serviceaccount={platform.namespace}:person"
    )
    token = platform.kubectl("create", "token", "person").strip()
    server = [
        require("argo"),
        "server",
        "--namespaced",
        "--auth-mode=client",
        "--secure=false",
        "--configmap=argo-server",
    ]
    with serving(server, platform.environment | WITHOUT_DIALOGS) as url, chromium() as browser:
        browser.open(f"{url}/login")
        browser.send("cookie", cookie={"name": "authorization", "value": f"Bearer {token}"})
        yield browser, url
    platform.kubectl("delete", "configmap/argo-server", "serviceaccount/person", "role/person", "rolebinding/person")


def choose(browser, label, value):
    field = f"//label[.='{label}']/following-sibling::div[@class='select'][1]"
    browser.click(f"{field}/div[@class='select__value']")
    browser.click(f"{field}//div[contains(@class, 'select__option') and normalize-space()='{value}']")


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
    [node] = wait_for(lambda: suspended_nodes(platform.kube.get("workflows", name)), "the approval form")
    browser.open(f"{url}/workflows/{platform.namespace}/{name}?nodeId={node}")
    browser.click("//*[contains(@class, 'workflow-node-info')]//button[normalize-space()='RESUME']")
    choose(browser, "approve", "YES")
    browser.save_screenshot(options.results / "ui-approve.png")
    browser.click("//button[@qe-id='argo-popup-ok-button']")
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
