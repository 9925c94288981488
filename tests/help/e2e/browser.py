"""Drives headless Chromium with the few WebDriver commands that the tests need."""

import base64
import subprocess
from contextlib import contextmanager, suppress

import requests

from tests.help.local.platform import free_port
from tests.help.programs.needed_programs import require
from tests.help.scenarios.platform_run import wait_for


class Browser:
    def __init__(self, session):
        self._session = session

    def send(self, path, **body):
        response = requests.post(f"{self._session}/{path}", json=body, timeout=120)
        response.raise_for_status()
        return response.json()["value"]

    def open(self, url):
        self.send("url", url=url)

    def text(self):
        return self.send("execute/sync", script="return document.body.innerText", args=[])

    def wait_for_text(self, text):
        wait_for(lambda: text in self.text(), f"the page to show {text!r}", 60)

    def click(self, xpath):
        def is_clicked():
            with suppress(requests.HTTPError):  # The element is missing, hidden or being replaced.
                [element] = self.send("element", using="xpath", value=xpath).values()
                return self.send(f"element/{element}/click") is None

        wait_for(is_clicked, f"{xpath} to be clickable", 60)

    def hover(self, xpath):
        element = self.send("element", using="xpath", value=xpath)
        move = {"type": "pointerMove", "origin": element, "x": 0, "y": 0}
        self.send("actions", actions=[{"type": "pointer", "id": "mouse", "actions": [move]}])

    def save_screenshot(self, file):
        is_fading = "return document.getAnimations().some(each => each instanceof CSSTransition)"
        wait_for(lambda: not self.send("execute/sync", script=is_fading, args=[]), "the transitions to end", 60)
        file.write_bytes(base64.b64decode(requests.get(f"{self._session}/screenshot", timeout=120).json()["value"]))


@contextmanager
def serving(command, environment=None):
    """Run a program that takes `--port`, and yield its address."""
    port = free_port()
    url = f"http://127.0.0.1:{port}"

    def answers():
        with suppress(requests.ConnectionError):
            return requests.get(url, timeout=60).status_code

    with subprocess.Popen([*command, f"--port={port}"], env=environment, stderr=subprocess.DEVNULL) as process:
        try:
            wait_for(answers, f"{command[0]} to listen")
            yield url
        finally:
            process.kill()


@contextmanager
def chromium():
    only_loopback = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
    flags = ["--headless", "--no-sandbox", "--window-size=1280,900", "--no-proxy-server", only_loopback]
    with serving([require("chromedriver")]) as url:
        created = Browser(url).send("session", capabilities={"alwaysMatch": {"goog:chromeOptions": {"args": flags}}})
        session = f"{url}/session/{created['sessionId']}"
        try:
            yield Browser(session)
        finally:
            requests.delete(session, timeout=60)
