"""Tests of reading a physical backup once for several recipients."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from steps.backups.physical.seeding import streams
from steps.backups.physical.stored import DataObject
from steps.core.errors import Temporary

NAMES = [f"object{number}" for number in range(6)]
FRAMES = 50


class Stored:
    """A backup with two chunks in each object. It counts the frames that are read, and can fail once."""

    def __init__(self, fails_at=None):
        self.recording = SimpleNamespace(objects=[DataObject(name, 1, 1, 2) for name in NAMES])
        self.reads, self.fails_at = Counter(), fails_at

    def frames(self, name, skip=lambda chunk: False):
        for number, frame in enumerate(contents(name)):
            if number == self.fails_at:
                self.fails_at = None
                raise Temporary("S3 is unavailable")
            if not skip(1 + 2 * number // FRAMES):
                self.reads[name] += 1
                yield frame


def contents(name):
    return [f"{name} {number}".encode() for number in range(FRAMES)]


def shared_by(recipients, stored):
    shared = streams.SharedBackup(stored)
    shared.recipients = recipients
    return shared


def receive(shared, connections=1):
    with ThreadPoolExecutor(connections) as threads:
        return list(threads.map(lambda name: list(shared.frames(name)), NAMES))


def test_recipients_with_different_numbers_of_connections_share_one_reading():
    shared = shared_by(3, stored := Stored())
    with ThreadPoolExecutor(3) as recipients:
        received = list(recipients.map(lambda connections: receive(shared, connections), [1, 2, 5]))
    assert received == [list(map(contents, NAMES))] * 3
    assert stored.reads == dict.fromkeys(NAMES, FRAMES)


def test_recipient_that_stops_is_left_behind_and_later_gets_the_rest(monkeypatch):
    monkeypatch.setattr(streams, "LAG_SECONDS", 0)
    shared = shared_by(2, stored := Stored())
    slow = shared.frames(NAMES[0])
    first = [next(slow), next(slow)]
    assert stored.reads[NAMES[0]] == 2
    assert receive(shared) == list(map(contents, NAMES))
    assert [*first, *slow] == contents(NAMES[0])


def test_failed_reading_does_not_end_the_object_early_for_another_recipient():
    shared = shared_by(2, Stored(fails_at=2))
    other = shared.frames(NAMES[0])
    first = next(other)
    with pytest.raises(Temporary):
        list(shared.frames(NAMES[0]))
    assert [first, *other] == contents(NAMES[0])


def test_resuming_recipient_gets_only_the_chunks_that_it_lacks():
    frames = shared_by(2, Stored()).frames(NAMES[0], lambda chunk: chunk == 1)
    assert list(frames) == contents(NAMES[0])[FRAMES // 2 :]


def test_recipient_that_starts_again_gets_the_frames_that_have_left_the_window():
    shared = shared_by(2, Stored())
    fast, restarted = shared.frames(NAMES[0]), shared.frames(NAMES[0])
    assert [next(restarted), next(fast), next(fast)] == [contents(NAMES[0])[number] for number in (0, 0, 1)]
    assert list(shared.frames(NAMES[0])) == contents(NAMES[0])
