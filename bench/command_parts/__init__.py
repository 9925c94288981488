"""The parts of bench/commands.py."""
