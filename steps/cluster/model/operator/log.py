"""Selects one cluster's lines from the operator's log, which covers the clusters of all namespaces."""

import re
from datetime import datetime

from steps.core.timestamps import parse_time

_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?:[.,]\d+)?")
_NAME = r"[a-z0-9][a-z0-9-]*"
_HOST = re.compile(rf"(?P<name>{_NAME})-instances\.(?P<namespace>{_NAME})\.svc")
_PREFIX = re.compile(rf"\[(?P<namespace>{_NAME})/(?P<name>{_NAME})\]")


def time_of(line: str) -> datetime | None:
    found = _TIME.search(line[:60])
    return parse_time(found[0].replace(",", ".")) if found else None


def own_lines(log: str, namespace: str, cluster: str) -> str:
    """Return the log lines that mention this cluster or its pods, and do not mention any other cluster.

    Most lines do not include a namespace. They are dropped as ambiguous if the log also mentions a cluster with the
    same name in another namespace.
    """
    name = re.escape(cluster)
    own_object = re.compile(rf"{name}(-\d+|-router(-[a-z0-9]+){{0,2}})?")
    slashed = re.compile(rf"(?<![\w/.-])(?P<namespace>{_NAME})/(?P<name>{name}(-\d+)?)(?![\w/-])")
    # Match the cluster name only in forms such as `name=X` or `X-0`, because it may be a common word like `mysql`.
    mention = re.compile(
        rf"(?<![\w./-])(?:{name}-\d+(?![\w-])|{name}: |(?:[Cc]luster[ =]|name=)'?{name}(?![\w-]))",
    )

    def references(line: str) -> set[tuple[bool, bool]]:
        """Return two booleans for each namespace-qualified name in a log line.

        They say whether the namespace is this cluster's, and whether the name refers to this cluster.
        """
        found = [match for pattern in (_HOST, _PREFIX, slashed) for match in pattern.finditer(line)]
        return {(match["namespace"] == namespace, bool(own_object.fullmatch(match["name"]))) for match in found}

    lines = [(line, references(line)) for line in log.splitlines()]
    has_namesake = any((False, True) in found for _, found in lines)
    return "".join(
        f"{line}\n"
        for line, found in lines
        if found == {(True, True)} or (not found and not has_namesake and mention.search(line))
    )
