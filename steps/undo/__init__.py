"""Reverses the row changes of transactions on a live server, from its binary log."""
