"""portalocker behind a load balancer. The arguments are the standalone addresses of the nodes."""

import multiprocessing
import os
import signal
import sys

import portalocker
import redis


def lock(node, **options):
    connection = redis.Redis.from_url(f"redis://{node}/{os.environ['DATABASE']}", protocol=2, decode_responses=True)
    return portalocker.RedisLock("report", connection, **options)


def hold(is_held):
    with lock(sys.argv[1]):
        is_held.set()
        signal.pause()


def main():
    is_held = multiprocessing.Event()
    holder = multiprocessing.Process(target=hold, args=[is_held])
    holder.start()
    try:
        assert is_held.wait(60)
        try:
            lock(sys.argv[2], timeout=0, unavailable_timeout=60).acquire()
            print("not ok portalocker: a live holder lost its lock")
        except portalocker.AlreadyLocked:
            print("ok portalocker: a live holder at another node keeps its lock")
        os.kill(holder.pid, signal.SIGSTOP)
        with lock(sys.argv[2], timeout=60):
            print("ok portalocker: a frozen holder at another node loses its lock")
    finally:
        holder.kill()


if __name__ == "__main__":
    main()
