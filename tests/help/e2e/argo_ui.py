"""Opens the Argo UI in a browser, and fills in its forms."""

from contextlib import contextmanager

from steps.clients.kube.workflows import suspended_nodes
from tests.help.e2e.browser import chromium, serving
from tests.help.programs.needed_programs import require
from tests.help.scenarios.platform_run import wait_for

WITHOUT_DIALOGS = {f"{name}_MODAL": "false" for name in ("FEEDBACK", "FIRST_TIME_USER", "NEW_VERSION")}
CONFIRM = "//button[@qe-id='argo-popup-ok-button']"
QUESTION_MARK = "//*[contains(@class, 'popup-container')]//i[contains(@class, 'question')]"


@contextmanager
def argo_ui(platform, token):
    """Yield a browser that is logged in with `token`, and the address of an Argo Server."""
    platform.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "argo-server"}})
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


def choose(browser, label, value):
    field = f"//label[.='{label}']/following-sibling::div[@class='select'][1]"
    browser.click(f"{field}/div[@class='select__value']")
    browser.click(f"{field}//div[contains(@class, 'select__option') and normalize-space()='{value}']")


def fill_approval(browser, url, platform, name):
    [node] = wait_for(lambda: suspended_nodes(platform.kube.get("workflows", name)), "the approval form")
    browser.open(f"{url}/workflows/{platform.namespace}/{name}?nodeId={node}")
    browser.click("//*[contains(@class, 'workflow-node-info')]//button[normalize-space()='RESUME']")
    choose(browser, "approve", "YES")
