"""The options that select the backups of another bucket or namespace."""

from collections.abc import Callable
from typing import Any

import click

_from_bucket = click.option("--from-bucket", metavar="SECRET", help="Read the bucket that this Secret describes.")
_from_namespace = click.option(
    "--from-namespace", metavar="NAME", help="Namespace that made the backups. It selects a pulled mirror."
)


def location_options(function: Callable[..., Any]) -> Callable[..., Any]:
    return _from_bucket(_from_namespace(function))
