"""Suites with real processes. Run one from the root, as in `python3 -m tests.clients.run`."""
