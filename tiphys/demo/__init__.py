"""The parts of `tiphys demo`: its runs, and what it prints."""
