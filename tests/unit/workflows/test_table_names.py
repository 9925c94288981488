"""Names with spaces, non-ASCII letters and punctuation in the parameters that select tables."""

import click
import pytest

from eventsources.triggerable import NARROWED
from steps.clients.mysql.name_pattern import PATTERNS, TABLE_LIST, NamePattern, split_name, split_patterns
from steps.clients.mysql.tokens import Name
from steps.cluster.state.restores.scope import parse_tables
from steps.runbooks.restore.request import TABLE_NAMES

NAMES = ["订单", "用户", "order items", "Größe", " lead", "a.b", "a, b", "a*", "a?", "a[1]", "it's", "a`b", "#1", "ab"]


@pytest.mark.parametrize("kind", [PATTERNS, TABLE_LIST])
@pytest.mark.parametrize("name", NAMES)
def test_printed_and_quoted_names_select_exactly_their_table(kind, name):
    table = Name(name, name)
    for written in (str(table), table.sql):
        # The command-line tool and the step each normalize the value.
        text, other = split_patterns(kind.convert(kind.convert(f"{written} , x.y", None, None), None, None))
        assert (split_name(text), other) == (table, "x.y")
        assert [(a, b) for a in NAMES for b in NAMES if NamePattern(text).has_table(a, b)] == [table]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("a.b;c.d", "';' outside backticks"),
        ("shop.%", "'%' outside backticks"),
        ("a.`b", "not closed"),
        ("a.`{{b}}`", "cannot contain '{{'"),
        ("a.b\nc.d", "cannot contain"),
        ("a.😀", "cannot contain"),
        ("订" * 1001, "at most 1000"),
    ],
)
def test_invalid_list_is_rejected_with_the_reason(text, reason):
    with pytest.raises(click.BadParameter, match=reason):
        PATTERNS.convert(text, None, None)


def test_webhook_accepts_only_ascii_names_without_spaces():
    kind = NARROWED["recover-table"]["tables"]
    assert [text for text in ("a.b*", "a.订单", "a.b c", "a.`b c`", "a.`#`") if not kind.problem(text)] == ["a.b*"]


def test_restore_accepts_names_that_its_webhook_rejects():
    text = TABLE_NAMES.convert("zh.订单, `a b`.`c.d`", None, None)
    assert parse_tables(split_patterns(text)) == [("zh", "订单"), ("a b", "c.d")]
    assert NARROWED["restore"]["tables"].problem("zh.订单") and NARROWED["restore"]["schemas"].problem("a b")
