"""Celery with quorum queues. A delayed task passes through 28 queues that dead-letter at least once."""

import pathlib
import subprocess
import sys
import time
import unittest

import tasks

TIMEOUT = 120  # seconds
DONE = pathlib.Path("done")
LOG = pathlib.Path("worker.log")


def done():
    """Returns when each note was written."""
    lines = DONE.read_text().split("\n")[:-1]
    return {name: float(at) for name, at in map(str.split, lines)}


def wait_for(*names):
    deadline = time.time() + TIMEOUT
    while not done().keys() >= set(names):
        if time.time() > deadline:
            raise AssertionError(f"missing: {set(names) - done().keys()}\n{LOG.read_text()}")
        time.sleep(0.1)
    return done()


class Quorum(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        DONE.write_text("")
        cls.start_worker()
        tasks.note.delay("ready")
        wait_for("ready")

    @classmethod
    def start_worker(cls):
        with LOG.open("a") as log:
            cls.worker = subprocess.Popen(
                [sys.executable, "-m", "celery", "-A", "tasks", "worker", "--pool", "solo"], stdout=log, stderr=log)
        cls.addClassCleanup(cls.worker.wait)
        cls.addClassCleanup(cls.worker.kill)

    def test_burst(self):
        names = [f"burst-{i}" for i in range(100)]
        for name in names:
            tasks.note.delay(name)
        self.assertEqual([name for name in wait_for(*names) if name in names], names)

    def test_chain(self):
        (tasks.extend.s("ch", "a") | tasks.extend.s("in") | tasks.note.s())()
        wait_for("chain")

    def test_delays_wait_in_the_broker(self):
        tasks.note.apply_async(["an-hour"], countdown=4096)
        sent = time.time()
        tasks.note.apply_async(["soon"], countdown=3)
        self.assertGreaterEqual(wait_for("soon")["soon"], sent + 2.99)
        with tasks.app.connection() as connection:
            waiting = connection.default_channel.queue_declare("celery_delayed_12", passive=True)
        self.assertEqual(waiting.message_count, 1)

    def test_retries(self):
        tasks.third_attempt.delay()
        wait_for("third-attempt")

    def test_worker_is_killed(self):
        tasks.kill_worker_once.delay()
        self.worker.wait(TIMEOUT)
        self.start_worker()
        wait_for("redelivered")
