"""What applications do with Redis, done by the packages that they use, on the database that DATABASE names.

Each test does the main job of one package. It prints `ok NAME` or `not ok NAME: WHY`, as the scripts for node do.
Needs the packages that .ci/run installs for it; the arguments are the addresses of the nodes.
"""

import asyncio
import logging
import os
import runpy
import subprocess
import sys
import tempfile
import textwrap
import threading
import uuid

from tests.lab import Results, eventually

NODES = sys.argv[1:]
PORT = int(NODES[0].rsplit(":", 1)[1])
# Workers tell each step, and tell it to people.
logging.disable(logging.WARNING)
URL = f"redis://127.0.0.1:{PORT}/{os.environ['DATABASE']}"


def program(text, *arguments, **options):
    """Starts a program of its own: workers want the main thread of a process."""
    folder = tempfile.mkdtemp()
    path = os.path.join(folder, "application.py")
    with open(path, "w") as file:
        file.write(textwrap.dedent(text))
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join([folder, *sys.path]), "REDIS_URL": URL}
    return subprocess.Popen([sys.executable, *arguments], cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options), folder


def test_redis_py_pipelines_and_watches():
    import redis

    client = redis.Redis.from_url(URL)
    with client.pipeline() as pipe:
        pipe.set("fw:a", 1).incr("fw:a").get("fw:a")
        assert pipe.execute() == [True, 2, b"2"]
    # Four threads add under WATCH, and no update is lost.

    def add():
        for _ in range(25):
            client.transaction(lambda pipe: (value := int(pipe.get("fw:n") or 0), pipe.multi(), pipe.set("fw:n", value + 1)), "fw:n")

    threads = [threading.Thread(target=add) for _ in range(4)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    assert client.get("fw:n") == b"100", client.get("fw:n")


def test_redis_py_lock():
    import redis

    client = redis.Redis.from_url(URL)
    inside, most = [], []

    def work():
        for _ in range(10):
            with client.lock("fw:lock", timeout=5):
                inside.append(1)
                most.append(len(inside))
                inside.pop()

    threads = [threading.Thread(target=work) for _ in range(3)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    assert len(most) == 30 and max(most) == 1, most
    assert not client.exists("fw:lock")


def test_celery_with_broker_and_results():
    application = """
        import os
        from celery import Celery
        app = Celery("application", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
        app.conf.broker_connection_retry_on_startup = True

        @app.task
        def add(one, other):
            return one + other
    """
    worker, folder = program(application, "-m", "celery", "-A", "application", "worker", "--pool", "solo", "--loglevel", "WARNING")
    try:
        os.environ["REDIS_URL"] = URL
        add = runpy.run_path(os.path.join(folder, "application.py"), run_name="application")["add"]

        results = [add.delay(number, number) for number in range(20)]
        assert [result.get(timeout=30) for result in results] == [2 * number for number in range(20)]
    finally:
        worker.terminate()
        worker.wait()


def test_rq_runs_jobs():
    import redis
    from rq import Queue, SimpleWorker

    connection = redis.Redis.from_url(URL)
    queue = Queue("fw", connection=connection)
    jobs = [queue.enqueue(pow, 2, number) for number in range(10)]
    SimpleWorker([queue], connection=connection).work(burst=True)
    assert [job.return_value() for job in jobs] == [2**number for number in range(10)]


def test_huey_runs_tasks():
    from huey import RedisHuey

    huey = RedisHuey("fw", url=URL, blocking=True)

    @huey.task()
    def double(number):
        return 2 * number

    results = [double(number) for number in range(10)]
    consumer = huey.create_consumer(workers=2, worker_type="thread")
    consumer.start()
    try:
        assert [result.get(blocking=True, timeout=15) for result in results] == [2 * number for number in range(10)]
    finally:
        consumer.stop(graceful=True)


def test_dramatiq_runs_actors():
    import dramatiq
    from dramatiq.brokers.redis import RedisBroker

    broker = RedisBroker(url=URL)
    dramatiq.set_broker(broker)
    done = []

    @dramatiq.actor
    def note(number):
        done.append(number)

    worker = dramatiq.Worker(broker, worker_timeout=100)
    worker.start()
    try:
        for number in range(10):
            note.send(number)
        assert eventually(lambda: sorted(done) == list(range(10)), 15), done
    finally:
        worker.stop()
        broker.close()


def test_arq_runs_coroutines():
    from arq import create_pool
    from arq.connections import RedisSettings
    from arq.worker import Worker, func

    async def triple(_, number):
        return 3 * number

    async def run():
        settings = RedisSettings.from_dsn(URL)
        pool = await create_pool(settings)
        jobs = [await pool.enqueue_job("triple", number) for number in range(5)]
        worker = Worker([func(triple, name="triple")], redis_settings=settings, burst=True, handle_signals=False, poll_delay=0.05)
        await worker.async_run()
        assert [await job.result(timeout=10) for job in jobs] == [0, 3, 6, 9, 12]
        await worker.close()
        await pool.aclose()

    asyncio.run(run())


def django_settings():
    from django.conf import settings

    if not settings.configured:
        settings.configure(
            CACHES={
                "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URL},
                "other": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL},
            }
        )


def test_django_cache():
    django_settings()
    from django.core.cache import cache

    cache.set_many({"one": 1, "two": [2]}, timeout=60)
    assert cache.get_many(["one", "two", "none"]) == {"one": 1, "two": [2]}
    assert cache.incr("one") == 2 and cache.add("one", 5) is False
    cache.clear()
    assert cache.get("one") is None


def test_django_redis_counts_and_locks():
    django_settings()
    from django.core.cache import caches

    cache = caches["other"]
    cache.set("count", 0, timeout=None)
    threads = [threading.Thread(target=lambda: [cache.incr("count") for _ in range(25)]) for _ in range(4)]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    assert cache.get("count") == 100, cache.get("count")
    cache.set_many({"user:1": "a", "user:2": "b", "other": "c"})
    assert cache.delete_pattern("user:*") == 2 and cache.get("other") == "c"
    with cache.lock("guard", timeout=5):
        assert not cache.lock("guard", timeout=5).acquire(blocking=False)


def test_limits_by_moving_window():
    from limits import RateLimitItemPerMinute, storage, strategies

    store = storage.storage_from_string(URL)
    for strategy in (strategies.FixedWindowRateLimiter, strategies.MovingWindowRateLimiter):
        limiter, who = strategy(store), uuid.uuid4().hex
        allowed = [limiter.hit(RateLimitItemPerMinute(5), who) for _ in range(8)]
        assert allowed == [True] * 5 + [False] * 3, allowed


def test_flask_limiter_refuses_the_fourth_request():
    from flask import Flask
    from flask_limiter import Limiter

    application = Flask("fw")
    limiter = Limiter(lambda: "visitor", app=application, storage_uri=URL, strategy="moving-window")
    application.route("/")(limiter.limit("3 per minute")(lambda: "hello"))
    assert [application.test_client().get("/").status_code for _ in range(4)] == [200, 200, 200, 429]


def test_redlock_has_one_holder():
    from redlock import Redlock

    one, other = Redlock([URL], retry_count=1), Redlock([URL], retry_count=1)
    lock = one.lock("fw:redlock", 60_000)
    assert lock and not other.lock("fw:redlock", 60_000)
    one.unlock(lock)
    assert other.lock("fw:redlock", 60_000)


def test_channels_layer():
    from channels_redis.core import RedisChannelLayer
    from channels_redis.pubsub import RedisPubSubChannelLayer
    from redis.asyncio import Redis

    async def run(layer):
        one, two = await layer.new_channel(), await layer.new_channel()
        await layer.group_add("room", one)
        await layer.group_add("room", two)
        # This layer does not wait for the confirmation of SUBSCRIBE, and publishes on another connection.
        if isinstance(layer, RedisPubSubChannelLayer):
            async with asyncio.timeout(60), Redis.from_url(URL) as client:
                while not await client.pubsub_channels("*room"):
                    await asyncio.sleep(0.01)
        await layer.group_send("room", {"type": "hello"})
        for channel in (one, two):
            message = await asyncio.wait_for(layer.receive(channel), 10)
            assert message["type"] == "hello", message

    asyncio.run(run(RedisChannelLayer(hosts=[URL])))
    asyncio.run(run(RedisPubSubChannelLayer(hosts=[URL])))


def test_messages_between_nodes():
    import redis

    clients = [redis.Redis(port=int(node.rsplit(":", 1)[1]), db=1) for node in NODES]
    heard = clients[-1].pubsub()
    heard.subscribe("fw:news")
    heard.psubscribe("fw:n*")
    assert heard.get_message(timeout=5)["type"] == "subscribe" and heard.get_message(timeout=5)["type"] == "psubscribe"
    assert clients[0].publish("fw:news", "hello") == 2
    kinds = {heard.get_message(timeout=5)["type"] for _ in range(2)}
    assert kinds == {"message", "pmessage"}, kinds
    assert clients[1 % len(clients)].pubsub_numsub("fw:news") == [(b"fw:news", 1)]


def main():
    Results().run_tests(globals(), lambda test: test(), os.environ.get("ONLY", ""))


if __name__ == "__main__":
    main()
