"""Clients that keep logging in while a test changes passwords."""

import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.core.errors import StepError


@dataclass
class Logins:
    succeeded: int = 0
    errors: list[str] = field(default_factory=list)


def accepts(address: str, credentials: Credentials) -> bool:
    """Return whether a server accepts a password. Any other error is raised."""
    try:
        with session(address, SERVER_PORT, credentials):
            return True
    except StepError as error:
        if getattr(error.__cause__, "errno", 0) != 1045:
            raise
        return False


@contextmanager
def login_loop(
    addresses: Sequence[str], logins: Sequence[Callable[[], Credentials]], port: int = SERVER_PORT
) -> Iterator[Logins]:
    """Log in to each address with each account in turn, and read the credentials again for every login."""
    result, stop = Logins(), threading.Event()

    def repeat() -> None:
        while not stop.is_set():
            for address, login in ((address, login) for address in addresses for login in logins):
                try:
                    with session(address, port, login(), timeout=30) as connection:
                        query(connection, "SELECT 1")
                    result.succeeded += 1
                except StepError as error:
                    result.errors.append(str(error))
                stop.wait(0.01)

    with ThreadPoolExecutor(1) as pool:
        client = pool.submit(repeat)
        try:
            yield result
        finally:
            stop.set()
        client.result()
