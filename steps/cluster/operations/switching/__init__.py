"""Changes which members take writes, with the least harm to the clients.

MySQL's own functions either block every client while they wait for one, or wait without a limit, and they cannot be
cancelled. A run therefore waits by itself (`quiet`), and calls them only when they can finish at once (`action`).
"""
