"""A slow publisher with confirms, and the check of its ledger.

ledger.py publish FILE URL…  publishes five numbers a second to each queue until SIGTERM, and writes down each confirm.
ledger.py check FILE URL     empties the queues, and exits with 1 if a confirmed number is missing.
ledger.py gaps FILE SINCE    prints the longest time without a confirm since that Unix time.

In a cluster, the queue "ledger.mirrored" needs a policy that mirrors it.
"""

import collections
import itertools
import os
import signal
import sys
import time

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException

QUEUES = {"ledger.quorum": {"x-queue-type": "quorum"}, "ledger.mirrored": {}}
PERSISTENT = pika.BasicProperties(delivery_mode=2)

Confirm = collections.namedtuple("Confirm", "time queue number")


def connect(url):
    return pika.BlockingConnection(pika.URLParameters(url + "?heartbeat=10&socket_timeout=3&stack_timeout=5"))


def publish(path, *urls):
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # an exception could be lost while the connection closes
    numbers = itertools.count()
    with open(path, "a", buffering=1) as ledger:
        for url in itertools.cycle(urls):
            try:
                publish_until_error(url, numbers, ledger)
            except (pika.exceptions.AMQPError, AMQPConnectorException, OSError) as error:
                print(f"{time.time():.2f} error {error!r}"[:200], file=ledger)
                time.sleep(0.3)


def publish_until_error(url, numbers, ledger):
    with connect(url) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue, arguments in QUEUES.items():
            channel.queue_declare(queue, durable=True, arguments=arguments)
        for number in numbers:
            for queue in QUEUES:
                channel.basic_publish("", queue, str(number), PERSISTENT, mandatory=True)
                print(f"{time.time():.2f} confirmed {queue} {number}", file=ledger)
            connection.sleep(0.2)


def read_confirms(path):
    with open(path) as ledger:
        lines = [line.split() for line in ledger]
    return [Confirm(float(words[0]), words[2], words[3]) for words in lines if words[1] == "confirmed"]


def drain(channel, queue):
    """Empties a queue, and returns how often each number was in it."""
    seen = collections.Counter()
    for method, _, body in channel.consume(queue, inactivity_timeout=3):
        if method is None:
            break
        seen[body.decode()] += 1
        channel.basic_ack(method.delivery_tag)
    channel.cancel()
    return seen


def check(path, url):
    channel = connect(url).channel()
    channel.basic_qos(prefetch_count=500)
    failed = False
    for queue in QUEUES:
        seen = drain(channel, queue)
        wanted = [confirm.number for confirm in read_confirms(path) if confirm.queue == queue]
        missing = [number for number in wanted if number not in seen]
        print(f"   {queue}: {len(wanted)} confirmed, {len(missing)} lost, {seen.total() - len(seen)} twice")
        if missing or not wanted:
            failed = True
    sys.exit(1 if failed else 0)


def gaps(path, since):
    start = float(since)
    times = [start, *(confirm.time for confirm in read_confirms(path) if confirm.time > start), time.time()]
    print(f"{max(b - a for a, b in itertools.pairwise(times)):.1f}")


if __name__ == "__main__":
    {"publish": publish, "check": check, "gaps": gaps}[sys.argv[1]](*sys.argv[2:])
