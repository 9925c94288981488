"""Tests of the payload for each kind of notification service. Slack and Teams requests are intercepted."""

import email
import email.policy
import io
import json
import logging
import socketserver
import threading
from dataclasses import replace

import pytest
import requests
from markdown_it import MarkdownIt

from steps.orchestration.notify.message import Message
from steps.orchestration.notify.senders import NotSent, sender_for
from tests.help.orchestration.notify import receiving

TEXT = "<!channel> <@U123> <at>boss</at> *bold* _x_ [here](http://example.com) <b>html</b> & @everyone"
MESSAGE = Message("failed/demo/backup", "failure", "Tiphys: backup failed", "It failed.", "2026-11-21T12:00:00Z", "db")
MESSAGE = replace(MESSAGE, cluster="demo", why=TEXT, run="https://argo.example.com/workflows/db/backup-1")
SLACK = "https://hooks.slack.com/services/T00000000/B00000000/XXXXXXXXXXXXXXXXXXXXXXXX"
TEAMS = (
    "https://example.environment.api.powerplatform.com:443/powerautomate/automations/direct/workflows/0123456789abcdef"
    "/triggers/manual/paths/invoke?api-version=1&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig=Ab-c_D"
)


@pytest.fixture
def sent(monkeypatch):
    documents = []

    def send(_adapter, request, **_options):
        documents.append({**json.loads(request.body), "posted-to": request.url})
        response = requests.Response()
        response.status_code, response.raw = 200, io.BytesIO(b"ok")
        return response

    monkeypatch.setattr(requests.adapters.HTTPAdapter, "send", send)
    return documents


def visible(text):
    return text.replace("\N{ZERO WIDTH SPACE}", "")


def test_slack_gets_escaped_text_without_markup(sent):
    sender_for(SLACK).send(MESSAGE)
    (payload,) = sent
    (attachment,) = payload["attachments"]
    assert payload["mrkdwn"] is False and not attachment.get("mrkdwn_in")
    assert "<" not in attachment["text"] and "@everyone" not in attachment["text"]
    assert TEXT.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;") in visible(attachment["text"])


def test_teams_gets_markdown_that_renders_as_the_text_and_keeps_the_link(sent):
    sender_for(TEAMS).send(replace(MESSAGE, why=TEXT + " long." * 300, advice="Do *this*. " * 90))
    (payload,) = sent
    assert payload["posted-to"] == TEAMS
    card = payload["attachments"][0]["content"]
    assert "entities" not in card["msteams"]
    tokens = MarkdownIt().parseInline(card["body"][-1]["text"])[0].children
    assert {token.type for token in tokens} <= {"text", "softbreak", "hardbreak"}
    shown = visible("".join(token.content for token in tokens))
    assert TEXT in shown and shown.endswith(MESSAGE.run)


@pytest.mark.parametrize("options", ["", "&format=html"])
def test_email_shows_the_text_unchanged(options):
    mails = []

    class Smtp(socketserver.StreamRequestHandler):
        def handle(self):
            self.wfile.write(b"220 test\r\n")
            for line in self.rfile:
                if line.upper().startswith(b"DATA"):
                    self.wfile.write(b"354 go\r\n")
                    mails.append(b"".join(iter(self.rfile.readline, b".\r\n")))
                self.wfile.write(b"221 bye\r\n" if line.upper().startswith(b"QUIT") else b"250 ok\r\n")

    with socketserver.TCPServer(("127.0.0.1", 0), Smtp) as server:
        thread = threading.Thread(target=server.handle_request, daemon=True)
        thread.start()
        port = server.server_address[1]
        sender_for(f"mailto://127.0.0.1:{port}?from=a@example.com&to=b@example.com{options}").send(MESSAGE)
        thread.join()
    mail = email.message_from_bytes(mails[0], policy=email.policy.default)
    assert mail["Subject"] == MESSAGE.title
    if options:
        html = mail.get_body(["html"]).get_content()
        assert "&lt;b&gt;html&lt;/b&gt;" in html and "<b>" not in html
    else:
        assert mail.get_content_type() == "text/plain" and TEXT in mail.get_content()


@pytest.mark.parametrize(("url", "service"), [("mqtts://host/topic", "MQTT"), ("XMPP://user:pw@host", "XMPP")])
def test_service_without_its_library_is_named(url, service):
    with pytest.raises(NotSent, match=f"^{service}.* is not supported, because the step image lacks its library"):
        sender_for(url)


def test_json_gets_the_text_unchanged():
    with receiving() as receiver:
        sender_for(receiver.url("/a")).send(MESSAGE)
    (payload,) = receiver.at("/a")
    assert (payload["title"], payload["type"], payload["message"]) == (MESSAGE.title, "failure", MESSAGE.body())


def test_pagerduty_resolves_the_incident_that_it_triggered_and_is_not_paged_for_a_success():
    with receiving() as receiver:
        sender = sender_for(f"pagerduty://Key123@apikey?url={receiver.url('', 'http')}")
        for level in ("failure", "info", "success"):
            sender.send(replace(MESSAGE, level=level))
    trigger, resolve = receiver.at("/v2/enqueue")
    assert resolve == {"routing_key": "Key123", "dedup_key": "tiphys/db/failed/demo/backup", "event_action": "resolve"}
    assert (trigger["event_action"], trigger["dedup_key"]) == ("trigger", resolve["dedup_key"])
    assert (trigger["payload"]["severity"], trigger["payload"]["custom_details"]["Why"]) == ("critical", TEXT)
    assert trigger["links"] == [{"href": MESSAGE.run, "text": "Run"}]


@pytest.mark.parametrize(
    "url",
    [
        *("s3cr3t", "nope://s3cr3t", "slack://s3cr3t!/x", "pagerduty://s3cr3t?region=mars", "pagerduty://[s3cr3t"),
        *("json://u:s3cr3t@127.0.0.1:{port}/s3cr3t", "pagerduty://s3cr3t?url=http://127.0.0.1:{port}/s3cr3t"),
    ],
)
def test_errors_and_logs_do_not_contain_the_url(url, sent, monkeypatch, caplog, capfd):
    def refuse(_adapter, request, **_options):
        raise requests.ConnectionError(f"cannot reach {request.url}")

    monkeypatch.setattr(requests.adapters.HTTPAdapter, "send", refuse)
    caplog.set_level(logging.DEBUG)
    with pytest.raises(NotSent) as raised:
        sender_for(url.format(port=1)).send(MESSAGE)
    assert "s3cr3t" not in f"{raised.value} {capfd.readouterr()}"
    assert not logging.getLogger("apprise").propagate
