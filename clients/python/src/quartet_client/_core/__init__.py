"""The protocol logic, written once for blocking and asyncio clients.

It consists of coroutines that await only a `Transport`. The blocking transport never suspends, so
with it they run to completion without an event loop.
"""
