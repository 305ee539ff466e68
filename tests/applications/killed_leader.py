#!/usr/bin/env python3
"""Queues of Celery, RQ, Huey and Dramatiq whose leader is killed while they work: no job is lost, and none is done twice.

Prints `half` when each has done some jobs and has more to come. The arguments are addresses of nodes that stay.
"""

import logging
import sys
import threading
import time
from collections import defaultdict

import dramatiq
import redis
import rq
from celery import Celery
from celery.contrib.testing.worker import start_worker
from dramatiq.brokers.redis import RedisBroker
from huey import RedisHuey
from rq.timeouts import TimerDeathPenalty

JOBS = 150
URL = f"redis://{sys.argv[1]}/1"
logging.disable(logging.WARNING)
done = defaultdict(list)


def work(queue, number):
    time.sleep(0.01)
    done[queue].append(number)


class WorkerInThread(rq.SimpleWorker):
    death_penalty_class = TimerDeathPenalty

    def _install_signal_handlers(self):
        """Only the main thread may."""


def main():
    celery, huey, broker = Celery("killed", broker=URL), RedisHuey("killed", url=URL), RedisBroker(url=URL)
    queue = rq.Queue("killed", connection=redis.Redis.from_url(URL))
    senders = {
        "celery": celery.task(work).delay,
        "rq": lambda *arguments: queue.enqueue("__main__.work", *arguments),
        "huey": huey.task()(work),
        "dramatiq": dramatiq.actor(work, broker=broker).send,
    }
    threading.Thread(target=WorkerInThread([queue], connection=queue.connection).work, daemon=True).start()
    huey.create_consumer(workers=2, worker_type="thread").start()
    dramatiq.Worker(broker, worker_timeout=100).start()
    with start_worker(celery, perform_ping_check=False):
        for number in range(JOBS):
            for name, send in senders.items():
                send(name, number)
            if number == JOBS // 2:
                print("half", flush=True)
        end = time.monotonic() + 60
        while time.monotonic() < end and any(len(done[name]) < JOBS for name in senders):
            time.sleep(0.1)
    for name in senders:
        title = f"a queue of {name} whose leader is killed loses nothing and doubles nothing"
        print(f"ok {title}" if sorted(done[name]) == list(range(JOBS)) else f"not ok {title}: {sorted(done[name])}", flush=True)


if __name__ == "__main__":
    main()
