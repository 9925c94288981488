"""Tests that the index of name patterns finds what trying each pattern would."""

from unittest import mock

from hypothesis import example, given
from hypothesis import strategies as st

from steps.clients.mysql.name_pattern import NamePattern, PatternIndex

NAMES = st.text("ab.*`[", min_size=1, max_size=3)
PATTERNS = st.lists(st.sampled_from([*"ab.**?`", "[ab]", "[!a]", "`a`", "`a*`", "`a``b`"]), max_size=5).map("".join)


@given(st.lists(PATTERNS, max_size=30), NAMES, NAMES)
@example(["*", "a*", "*.b", "`a`.?", "[ab].b", "*b", "b*"], "a", "b")
def test_index_agrees_with_the_patterns(texts, schema, table):
    patterns = list(map(NamePattern, texts))
    expected = [position for position, pattern in enumerate(patterns) if pattern.has_table(schema, table)]
    assert PatternIndex(patterns).matching(schema, table) == expected


def test_patterns_with_a_common_prefix_are_not_all_tried():
    index = PatternIndex([NamePattern(f"long_tenant_*.t{number:04}") for number in range(1000)])
    with mock.patch.object(NamePattern, "has_table", autospec=True, side_effect=NamePattern.has_table) as tried:
        assert index.matching("long_tenant_1", "t0123") == [123]
    assert tried.call_count == 1
