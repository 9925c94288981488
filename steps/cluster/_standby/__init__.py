"""The role, the fence and the health of a cluster whose writes are at another site."""
