"""The binary log: its event format, and the protocol with which a replica reads it."""
