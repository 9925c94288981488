"""Credentials for the tests' own clients, which connect to the servers that the tests have started."""

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import AnyCertificate


def login_as(user, password):
    return Credentials(user, password, AnyCertificate())
