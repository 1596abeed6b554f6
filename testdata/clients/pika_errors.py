"""Provokes each of pika's own messages in docs/use/errors.md. .ci/pika runs this file like pika_tls.py."""

import pathlib
import re
import select
import socket
import unittest

import pika
from pika import exceptions

from pika_tls import AMQPS, HOST, HTTP, PASSWORD, TIMEOUT, connect, tls

PAGE = pathlib.Path(__file__).parents[2] / "docs/use/errors.md"


def open_connection():
    return connect(AMQPS[0], PASSWORD, tls())


def miss_heartbeats():
    options = pika.SSLOptions(tls(), HOST)
    connection = pika.BlockingConnection(pika.ConnectionParameters(
        HOST, AMQPS[0], credentials=PASSWORD, ssl_options=options, heartbeat=1,
        socket_timeout=TIMEOUT, stack_timeout=TIMEOUT))
    closed = select.poll()
    closed.register(connection._impl._transport._sock, select.POLLRDHUP)
    closed.poll(1000 * TIMEOUT)  # keeps pika from running until the broker has closed the socket
    connection.sleep(TIMEOUT)


def use_closed_channel():
    with open_connection() as connection:
        channel = connection.channel()
        try:
            channel.queue_declare("app.missing", passive=True)
        except exceptions.ChannelClosedByBroker:
            channel.basic_publish("", "app.missing", b"")


def use_closed_connection():
    connection = open_connection()
    connection.close()
    connection.channel()


def connect_to_closed_port():
    with socket.socket() as unused:
        unused.bind((HOST, 0))
        connect(unused.getsockname()[1], PASSWORD, None)


def publish(key):
    with open_connection() as connection:
        channel = connection.channel()
        channel.queue_declare("app.full", exclusive=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        channel.confirm_delivery()
        channel.basic_publish("", key, b"", mandatory=True)


CASES = {
    "StreamLostError": miss_heartbeats,
    "ChannelWrongStateError": use_closed_channel,
    "ConnectionWrongStateError": use_closed_connection,
    "AMQPConnectionError": connect_to_closed_port,
    "IncompatibleProtocolError": lambda: connect(HTTP[0], PASSWORD, tls()),
    "UnroutableError": lambda: publish("app.missing"),
    "NackError": lambda: publish("app.full"),
}


class PageTest(unittest.TestCase):
    def test_messages(self):
        section = PAGE.read_text(encoding="utf-8").partition("## Messages of pika")[2]
        messages = re.findall(r"`([^`]+)`", "".join(re.findall(r"(?m)^\|[^|]*", section)))
        self.assertCountEqual([message.partition(":")[0] for message in messages], CASES)
        for message in messages:
            name, _, text = message.partition(": ")
            with self.subTest(name):
                with self.assertRaises(exceptions.AMQPError) as raised:
                    CASES[name]()
                self.assertEqual(type(raised.exception).__name__, name)
                # Whether a closed socket ends with EOF or a reset depends on timing.
                if not str(raised.exception).startswith("Stream connection lost"):
                    self.assertIn(text, str(raised.exception))


if __name__ == "__main__":
    unittest.main()
