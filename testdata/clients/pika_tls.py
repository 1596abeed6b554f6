"""Tests pika against a three-node cluster with TLS. .ci/pika starts the cluster and runs this file.

The environment has TLS_DIR (the directory of `warren tls init`), PASSWORD (of the user "app"), and
AMQP_PORTS, AMQPS_PORTS and HTTP_PORTS (one port per node, separated by spaces).
"""

import json
import os
import ssl
import unittest
import urllib.request

import pika
from pika import exceptions

HOST = "127.0.0.1"
TIMEOUT = 60  # seconds; enough for a busy machine
TLS_DIR = os.environ["TLS_DIR"]
AMQP, AMQPS, HTTP = (
    [int(port) for port in os.environ[name + "_PORTS"].split()] for name in ("AMQP", "AMQPS", "HTTP")
)
PASSWORD = pika.PlainCredentials("app", os.environ["PASSWORD"])
EXTERNAL = pika.credentials.ExternalCredentials()


def tls(user=None):
    """Returns a context that trusts the cluster, with the certificate of a user if one is given."""
    context = ssl.create_default_context(cafile=os.path.join(TLS_DIR, "ca.pem"))
    if user:
        files = os.path.join(TLS_DIR, "clients", user)
        context.load_cert_chain(os.path.join(files, "cert.pem"), os.path.join(files, "key.pem"))
    return context


def connect(port, credentials, context):
    options = pika.SSLOptions(context, HOST) if context else None
    return pika.BlockingConnection(
        pika.ConnectionParameters(
            HOST, port, credentials=credentials, ssl_options=options,
            socket_timeout=TIMEOUT, stack_timeout=TIMEOUT,
        )
    )


def ports_by_role():
    """Returns the role and the port for AMQP over TLS of each node."""
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls())
    )
    nodes = []
    for http, amqps in zip(HTTP, AMQPS):
        with opener.open(f"https://{HOST}:{http}/v1/cluster", timeout=TIMEOUT) as response:
            status = json.load(response)
        nodes.append(("leader" if status["leader"] == status["node_id"] else "follower", amqps))
    return nodes


class TLSTest(unittest.TestCase):
    def on_each_node(self, check):
        nodes = ports_by_role()
        self.assertIn("follower", dict(nodes))
        for role, port in nodes:
            with self.subTest(role=role, port=port):
                check(port)

    def round_trip(self, connection, user):
        with connection:
            channel = connection.channel()
            channel.confirm_delivery()
            queue = user + ".jobs"
            channel.queue_declare(queue, durable=True)
            body = os.urandom(300_000)  # spans several frames and TLS records
            # The broker accepts only the user-id of the connection's user.
            properties = pika.BasicProperties(user_id=user, delivery_mode=2)
            channel.basic_publish("", queue, body, properties, mandatory=True)
            method, properties, got = next(channel.consume(queue, inactivity_timeout=TIMEOUT))
            self.assertTrue(got == body, "the body differs, or no message arrived")
            self.assertEqual(properties.user_id, user)
            channel.basic_ack(method.delivery_tag)
            channel.queue_delete(queue)

    def test_password(self):
        self.on_each_node(lambda port: self.round_trip(connect(port, PASSWORD, tls()), "app"))

    def test_external(self):
        self.on_each_node(lambda port: self.round_trip(connect(port, EXTERNAL, tls("robot")), "robot"))

    def test_wrong_password(self):
        def check(port):
            with self.assertRaisesRegex(exceptions.AMQPConnectionError, "403.*ACCESS_REFUSED"):
                connect(port, pika.PlainCredentials("app", "wrong"), tls())

        self.on_each_node(check)

    def test_permission_refusal(self):
        def check(port):
            with connect(port, EXTERNAL, tls("robot")) as connection:
                with self.assertRaises(exceptions.ChannelClosedByBroker) as refusal:
                    connection.channel().queue_declare("app.jobs", durable=True)
                self.assertEqual(refusal.exception.reply_code, 403)
                self.assertRegex(refusal.exception.reply_text, "app.jobs.*robot.*configure")
                connection.channel().queue_declare("robot.allowed", durable=True)

        self.on_each_node(check)

    def test_plain_text_on_the_tls_port(self):
        def check(port):
            with self.assertRaisesRegex(exceptions.AMQPConnectionError, "requires TLS.*amqps://"):
                connect(port, PASSWORD, None)

        self.on_each_node(check)

    def test_plain_port_names_the_tls_port(self):
        for plain, secure in zip(AMQP, AMQPS):
            with self.assertRaisesRegex(exceptions.AMQPConnectionError, f"requires TLS.*{secure}"):
                connect(plain, PASSWORD, None)


if __name__ == "__main__":
    unittest.main()
