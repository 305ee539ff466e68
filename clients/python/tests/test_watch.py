"""Watches on a healthy cluster."""

import pytest
from support import REPLY_FORMATS, next_event

from quartet_client import Change, Status, TooOldError


def test_a_listing_includes_the_writes_made_during_it(db, key):
    prefix = f"{key}[*]"
    stored = {f"{prefix}{n}".encode(): b"old" for n in range(150)}
    db.mset(stored | {f"{key}*": "outside"})
    watch = db.watch(prefix, initial=True)
    assert next_event(watch, "ready").id is None
    first = next_event(watch)
    assert (first.event, first.value, first.id) == ("listed", b"old", None)
    db.mset(dict.fromkeys(stored, b"new"))
    db.delete(first.key)
    copy = {}
    while (event := next(watch)).id is None:
        if isinstance(event, Change):
            copy[event.key] = event.value
    assert event.kind == "synced"
    assert copy == dict.fromkeys(stored, b"new") | {first.key: None}


@pytest.mark.parametrize("options", REPLY_FORMATS)
def test_changes_arrive_once_and_can_be_resumed(db, connect, proxy, key, options):
    writer, reader = db, connect(proxy.port, **options)
    watch = reader.watch(key, exact=True)
    with reader.session() as session:
        next_event(watch, "ready")
    writer.set(f"{key}-other", 1)
    writer.set(key, b"\xff", ex=1000)
    version = writer.current_session.achieved.version
    proxy.lose_reply_to = b"XREAD"
    assert next_event(watch, "behind").error
    first = next_event(watch)
    assert (first.key, first.value, first.version) == (key.encode(), b"\xff", version)
    assert first.expires_at_ms and session.token
    writer.delete(key)
    second = next_event(watch)
    assert (second.event, second.type) == ("del", "none")
    assert next_event(writer.watch(key, exact=True, after=first.id)) == second


def test_an_old_position_fails_or_lists_again(db, key):
    db.set(key, 1)
    with pytest.raises(TooOldError):
        next_event(db.watch(key, after="1-0"))
    watch = db.watch(key, after="1-0", initial=True)
    assert next_event(watch, "reset") == Status("reset")
    assert next_event(watch).event == "listed"


def test_a_quiet_watch_reports_progress_without_using_the_pool(connect_as, key):
    db = connect_as("sync", max_connections=1)
    db.client.connection_pool.get_connection()
    assert next_event(db.watch(key), "progress").id


def test_a_stored_key_does_not_hide_the_change_stream(db, key):
    db.mset({key: 1, f"__changes__:{key}": 1})
    assert next_event(db.watch(key, initial=True)).key == key.encode()


def test_a_position_must_be_an_id(db, key):
    with pytest.raises(ValueError, match="ID of an event"):
        next_event(db.watch(key, after="$"))
