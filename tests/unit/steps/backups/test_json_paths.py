"""The screening of JSON documents finds every path at which a value may be typed."""

import json

import pytest

from steps.backups.dumping import json_paths
from tests.help.uncompiled import uncompiled


@pytest.fixture(params=[json_paths, uncompiled(json_paths)], ids=["compiled", "uncompiled"])
def finder(request):
    return request.param.PathFinder([1, 3], 15)


def line(first, second=None):
    fields = [json.dumps(each).replace("\\", "\\\\") if each else r"\N" for each in (first, second)]
    return f'7\t{fields[0]}\t"2027-01-01"\t{fields[1]}\t[5]\n'.encode()


def test_only_values_that_may_be_typed_are_named(finder):
    document = {
        "n": -1,
        "text": 'a "1"',
        "list": [[], "2027-01-01", {"é": "base64:type15:YQ=="}],
        "wide": "\0a",
        "x": None,
    }
    assert finder.scan(line(document) + line(document, [True, 2]))
    assert finder.paths == [
        (1, b'$."n"'),
        (1, b'$."list"[1]'),
        (1, rb'$."list"[2]."\\u00e9"'),
        (1, b'$."wide"'),
        (3, b"$[1]"),
    ]
    assert not finder.has_long_double


@pytest.mark.parametrize("number", [1e30, 0.1234567890123456])
def test_double_that_may_be_parsed_inexactly_is_noted(finder, number):
    assert finder.scan(line([number])) and finder.has_long_double


def test_documents_with_too_many_paths_are_not_screened(finder):
    assert finder.scan(line({f"k{number}": "" for number in range(4000)}))
    assert not finder.scan(line({f"other{number}": "" for number in range(4000)}))
