"""Scenarios for Qpid Proton: transactions, and the links that Qpid JMS attaches."""
import os
import time
import unittest
import uuid

from proton import Described, Message, Terminus, byte, symbol, ulong
from proton.reactor import AtMostOnce, Container, Copy, DurableSubscription, Filter, LinkOption, Selector
from proton.utils import BlockingConnection, LinkDetached


class Capabilities(LinkOption):
    """Sets the capabilities of the broker's terminus."""

    def __init__(self, *names):
        self.names = names

    def apply(self, link):
        data = (link.source if link.is_receiver else link.target).capabilities
        data.put_array(False, data.SYMBOL)
        data.enter()
        for name in self.names:
            data.put_symbol(name)
        data.exit()


class NullSource(LinkOption):
    def apply(self, link):
        link.source.type = Terminus.UNSPECIFIED


QUEUE, TOPIC = Capabilities("queue"), Capabilities("topic")


class Scenario(unittest.TestCase):
    def setUp(self):
        self.name = str(uuid.uuid4())
        self.c = self.connect()

    def connect(self):
        container = Container()
        container.container_id = self.name
        c = BlockingConnection("127.0.0.1:" + os.environ["AMQP_PORT"], timeout=30, container=container)
        self.addCleanup(c.close)
        return c

    def reconnect(self):
        self.c.close()
        self.c = self.connect()

    def send(self, kind, *numbers, over=None):
        sender = (over or self.c).create_sender(self.name, name=str(uuid.uuid4()), options=kind)
        for n in numbers:
            sender.send(Message(n, durable=True, properties={"n": n}))
        return sender

    def receiver(self, *options, name=None):
        return self.c.create_receiver(self.name, credit=0, name=name or str(uuid.uuid4()), options=list(options))

    def expect(self, receiver, *bodies):
        """Drains the link, and accepts what comes."""
        receiver.link.drain(100)
        self.c.wait(lambda: receiver.link.credit == 0)
        got = []
        while receiver.fetcher.has_message:
            got.append(receiver.fetcher.pop().body)
        while receiver.fetcher.unsettled:
            receiver.accept()
        self.assertEqual(got, list(bodies))


class Transactions(Scenario):
    def on_transaction_declared(self, _):
        self.state = "declared"

    def on_transaction_committed(self, _):
        self.state = "committed"

    def on_transaction_aborted(self, _):
        self.state = "aborted"

    def reaches(self, state):
        self.state = None
        self.c.wait(lambda: self.state == state)

    def begin(self):
        tx = self.c.container.declare_transaction(self.c.conn, handler=self)
        self.reaches("declared")
        return tx

    def test_only_committed_sends_arrive(self):
        sender, receiver = self.send(QUEUE, 0), self.receiver(QUEUE)
        kept, dropped = self.begin(), self.begin()
        kept.send(sender.link, Message(1))
        dropped.send(sender.link, Message(2))
        dropped.abort()
        self.reaches("aborted")
        self.expect(receiver, 0)
        kept.commit()
        self.reaches("committed")
        self.expect(receiver, 1)

    def test_a_rollback_redelivers(self):
        self.send(QUEUE, 1)
        receiver = self.receiver(QUEUE)
        for count, state in enumerate(["aborted", "committed"]):
            tx = self.begin()
            self.assertEqual(receiver.receive().delivery_count, count)
            tx.accept(receiver.fetcher.unsettled.popleft())
            self.send(QUEUE)  # Proton would write the discharge before the disposition
            tx.discharge(state == "aborted")
            self.reaches(state)
        self.reconnect()
        self.expect(self.receiver(QUEUE))


class JMS(Scenario):
    def test_selector_and_browser(self):
        self.send(QUEUE, 1, 2, 3, 4)
        self.expect(self.receiver(QUEUE, Selector("n between 2 and 3")), 2, 3)
        self.expect(self.receiver(QUEUE, Copy(), AtMostOnce()), 1, 4)
        self.expect(self.receiver(QUEUE), 1, 4)

    def test_a_malformed_selector_is_refused(self):
        for kind in QUEUE, TOPIC:
            with self.assertRaisesRegex(LinkDetached, "amqp:invalid-field"):
                self.receiver(kind, Selector("n >"))

    def test_topic(self):
        self.send(TOPIC, 0)
        no_local = Filter({symbol("no-local"): Described(ulong(0x468C00000003), "NoLocalFilter{}")})
        every, some, foreign = self.receiver(TOPIC), self.receiver(TOPIC, Selector("n = 1")), self.receiver(TOPIC, no_local)
        self.send(TOPIC, 1)
        self.send(TOPIC, 2, over=self.connect())
        self.expect(every, 1, 2)
        self.expect(some, 1)
        self.expect(foreign, 2)

    def test_durable_subscription(self):
        options = TOPIC, DurableSubscription(), Selector("n > 1")
        self.receiver(*options, name="s")
        self.reconnect()
        self.send(TOPIC, 1, 2)
        self.expect(self.receiver(*options, name="s"), 2)
        self.reconnect()
        self.receiver(NullSource(), name="s").close()
        self.reconnect()
        with self.assertRaisesRegex(LinkDetached, "amqp:not-found"):
            self.receiver(NullSource(), name="s")

    def test_shared_subscription(self):
        first, second = (self.receiver(Capabilities("topic", "shared"), name=f"s|volatile{i}") for i in (1, 2))
        self.send(TOPIC, 1, 2)
        self.assertEqual(first.receive().body, 1)
        self.expect(second, 2)

    def test_anonymous_sender(self):
        receivers, sender = [self.receiver(QUEUE), self.receiver(TOPIC)], self.c.create_sender(None)
        for kind, receiver in enumerate(receivers):
            sender.send(Message(kind, address=self.name, annotations={symbol("x-opt-jms-dest"): byte(kind)}))
            self.expect(receiver, kind)

    def test_delivery_time(self):
        sender = self.send(QUEUE)
        for delay in 3600, 0.05:
            sender.send(Message(delay, annotations={symbol("x-opt-delivery-time"): int((time.time() + delay) * 1000)}))
        self.assertEqual(self.receiver(QUEUE).receive().body, 0.05)
