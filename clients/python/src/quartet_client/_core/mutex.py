"""The mutex for sessions and request IDs. A fork waits for it, so that no child inherits it locked."""

import os
import threading

MUTEX = threading.Lock()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=MUTEX.acquire, after_in_parent=MUTEX.release, after_in_child=MUTEX.release)
