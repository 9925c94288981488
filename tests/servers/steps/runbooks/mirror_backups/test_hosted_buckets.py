"""Tests a mirror whose source has archived objects, or ETags that differ from those of the copies."""

import time
from dataclasses import replace

import pytest

from steps.core.errors import FoundCritical, StepError
from steps.runbooks.mirror_backups import audit
from tests.help.s3.faults import ALWAYS, Fault

pytestmark = pytest.mark.variation


def test_archived_file_rejects_only_its_backup(site):
    oldest, archived, newest = (site.back_up() for _ in range(3))
    site.proxy.meet(Fault("GET", f"{archived}/rows.zst", times=ALWAYS, answer=(403, "InvalidObjectState")))
    with pytest.raises(FoundCritical, match=f"{archived} was not copied"):
        site.mirror()
    assert site.listed() == [newest, oldest] and site.check_restorable()


def test_denied_write_is_not_blamed_on_the_source(site):
    site.back_up()
    site.proxy.meet(Fault("PUT", "rows.zst", times=ALWAYS, answer=(403, "AccessDenied")))
    with pytest.raises(StepError, match="cannot write") as raised:
        site.mirror()
    assert not isinstance(raised.value, FoundCritical)


def test_objects_with_other_etags_are_downloaded_until_they_are_verified(site, monkeypatch):
    def downloads():
        site.proxy.meet()
        site.mirror()
        return [each for each in site.proxy.requests if each.method == "GET" and each.target.endswith("rows.zst")]

    listed = audit.list_page
    monkeypatch.setattr(audit, "list_page", lambda *given: [replace(each, etag="") for each in listed(*given)])
    key = f"backups/{site.back_up()}/rows.zst"
    site.mirror()
    site.source.put(key, site.source.get(key))
    time.sleep(5)  # The audit does not rely on times that are closer than three seconds.
    assert downloads() and not downloads()
    site.source.put(key, bytes(100))
    with pytest.raises(FoundCritical, match="rows.zst"):
        site.mirror()
