"""Tests of the fingerprint with which a move verifies its source."""

import hashlib
import ssl

import pytest

from steps.clients.mysql.tls import Peer
from steps.core.errors import BadParameters, Refused
from steps.migration import source_trust as module
from steps.migration.source_trust import ChannelTrust, source_trust
from tests.help.mysql.tls import issued

DIGEST = hashlib.sha256(b"a certificate").digest()


@pytest.mark.parametrize(
    "text",
    [DIGEST.hex(), f"{DIGEST.hex(' ')}\r\n", f"SHA256:{DIGEST.hex()}", f"sha256 Fingerprint={DIGEST.hex(':').upper()}"],
)
def test_fingerprint_is_read_as_tools_print_it(text):
    assert source_trust("shop", "old", {"fingerprint": text}).digest == DIGEST.hex()


@pytest.mark.parametrize("text", [hashlib.sha1(b"").hexdigest(), DIGEST.hex() + "00", "yes"])
def test_other_text_is_not_a_fingerprint(text):
    with pytest.raises(BadParameters, match="fingerprint in Secret old is invalid"):
        source_trust("shop", "old", {"fingerprint": text})


def for_channel(monkeypatch, host, *files):
    keys = issued("*.db.example.com")
    peer = Peer(host, False, tuple(ssl.PEM_cert_to_DER_cert(keys[name]) for name in files), ())
    monkeypatch.setattr(module, "read_certificate", lambda *_: peer)
    return source_trust("shop", "old", {"fingerprint": peer.fingerprint}).for_channel(host, 3306)


@pytest.mark.parametrize(("host", "checks_name"), [("Old.db.example.com", True), ("a.b.db.example.com", False)])
def test_channel_also_checks_the_name_if_the_certificate_has_it(monkeypatch, host, checks_name):
    expected = ChannelTrust(issued("*.db.example.com")["ca.pem"], checks_name)
    assert for_channel(monkeypatch, host, "tls.crt", "ca.pem") == expected


def test_source_that_presents_no_root_ca_cannot_be_followed(monkeypatch):
    with pytest.raises(Refused, match="as ca.crt, or set follow=false"):
        for_channel(monkeypatch, "old", "tls.crt")
