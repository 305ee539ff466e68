"""The Celery client of `run.py`: a worker, and a producer that ends when the worker does. The arguments are the sentinels."""

import itertools
import multiprocessing
import os
import sys
import time

from celery import Celery

OUTPUT = os.dup(1)
TIMEOUTS = {
    "socket_timeout": 2,
    "health_check_interval": 2,
    # A worker records a popped job on a pooled connection, and loses the job if that times out.
    # This sweep uses the same connection, and so replaces it before the next pop.
    "unacked_restore_interval": 1,
    "unacked_restore_throttle": 1,
    # By default, redis-py retries a silent sentinel for several seconds before it asks the next.
    "sentinel_kwargs": {"socket_timeout": 0.5, "retry": None},
}


def done(number: int) -> None:
    os.write(OUTPUT, f"done {number}\nok job\n".encode())


def application() -> Celery:
    app = Celery("failover", broker=";".join(f"sentinel://{address}" for address in sys.argv[1:]))
    timeouts = TIMEOUTS if os.environ["TIMEOUTS"] else {}
    app.conf.broker_transport_options = {"master_name": "mymaster", **timeouts}
    app.task(done, name="done", shared=False)
    return app


def work() -> None:
    application().worker_main(["--quiet", "worker", "--pool=solo", "--without-mingle", "--without-gossip"])


worker = multiprocessing.Process(target=work)
worker.start()
task = application().tasks["done"]
for number in itertools.takewhile(lambda _: worker.is_alive(), itertools.count()):
    while os.path.exists(os.environ["HOLD"]):
        os.write(OUTPUT, f"waiting {number}\n".encode())
        time.sleep(0.1)
    try:
        task.delay(number)
        os.write(OUTPUT, f"acknowledged {number}\n".encode())
    except Exception as error:
        print(repr(error), file=sys.stderr)
    time.sleep(1)
sys.exit("the worker has exited")
