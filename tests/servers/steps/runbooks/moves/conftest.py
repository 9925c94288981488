from tests.help.runbooks.moves import shared_sides, sides

__all__ = ["shared_sides", "sides"]
