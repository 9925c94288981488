"""Tries a login that may be locked."""

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.error_numbers import cause_number
from steps.core.errors import StepError
from tests.help.mysql.login_loop import accepts

ACCOUNT_LOCKED = 3118


def can_log_in(address: str, credentials: Credentials) -> bool:
    try:
        return accepts(address, credentials)
    except StepError as error:
        if cause_number(error) == ACCOUNT_LOCKED:
            return False
        raise
