"""Parses the statements in a binary log. The server has accepted them, so their syntax is not checked."""
