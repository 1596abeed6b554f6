"""The AMQP and HTTP client of the stream comparison. Its results do not depend on timing."""

import base64
import collections
import json
import time
import urllib.error
import urllib.request

import pika
from pika import exceptions

PATIENCE = 30  # seconds to wait for something that should happen; enough for a busy machine
QUIET = 0.05  # seconds to wait for deliveries that should not arrive
END = b"end"  # the body of the message that ends a read

Delivery = collections.namedtuple("Delivery", "method properties body")
SECTIONS = []


def section(function):
    """Registers a function that runs cases. Sections run concurrently, each in its own virtual host."""
    SECTIONS.append(function)
    return function


def offset(delivery):
    return int(delivery.properties.headers["x-stream-offset"])


def offsets(deliveries):
    """Formats the deliveries' offsets. An r marks a redelivery."""
    return "[%s]" % " ".join(f"{offset(d)}{'r' if d.method.redelivered else ''}" for d in deliveries)


def eventually(condition):
    """Reports whether the condition becomes true within PATIENCE."""
    end = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > end:
            return False
        time.sleep(QUIET)
    return True


class Broker:
    """The addresses of a broker, with an administrator's credentials."""

    def __init__(self, amqp_url, http_url):
        self.amqp_url, self.http_url = amqp_url, http_url.rstrip("/")
        login = pika.URLParameters(amqp_url).credentials
        self.user = login.username
        self.authorization = "Basic " + base64.b64encode(f"{login.username}:{login.password}".encode()).decode()

    def http(self, method, path, body=None):
        """Calls the management API, and returns the status and the decoded body."""
        request = urllib.request.Request(
            f"{self.http_url}/api/{path}", None if body is None else json.dumps(body).encode(),
            {"Content-Type": "application/json", "Authorization": self.authorization}, method=method)
        try:
            response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, json.loads(response.read() or "null")

    def put(self, path, body):
        status, answer = self.http("PUT", path, body)
        if status >= 300:
            raise RuntimeError(f"PUT {path}: {status} {answer}")


class Client:
    """Runs cases in a virtual host, each on a new channel, and collects their results."""

    def __init__(self, broker, vhost):
        self.broker, self.vhost = broker, vhost
        self.credentials = None  # the administrator's if None
        self.connection = self.channel = self.publisher = None
        self.results = []  # pairs of a case's name and its result

    def connect(self):
        if self.connection and self.connection.is_open:
            return
        parameters = pika.URLParameters(self.broker.amqp_url)
        parameters.virtual_host, parameters.heartbeat = self.vhost, 0
        parameters.socket_timeout = parameters.stack_timeout = PATIENCE
        parameters.credentials = self.credentials or parameters.credentials
        self.connection = pika.BlockingConnection(parameters)

    def close(self):
        if self.connection and self.connection.is_open:
            self.connection.close()

    def case(self, name, action):
        """Records what action returns, or the error with which the broker refuses it."""
        self.connect()
        self.channel = self.connection.channel()
        try:
            result = action()
            self.sync()
            self.channel.close()
        except exceptions.ChannelClosedByBroker as error:
            result = f"channel {error.reply_code} {error.reply_text}"
            if " - invalid arg " in result:  # Warren appends the valid values to RabbitMQ's text
                result = result.partition("; use ")[0]
        except exceptions.ConnectionClosedByBroker as error:
            result = f"connection {error.reply_code} {error.reply_text}"
        except TimeoutError as error:
            result = error
            self.channel.close()
        if result is None or isinstance(result, pika.frame.Method):
            result = "ok"
        self.results.append((name, str(result).replace(self.vhost, "V").strip()))

    def sync(self):
        """Makes a round trip that needs no permission and raises the error of an earlier method."""
        self.channel.exchange_declare("amq.direct", passive=True)

    def declare(self, queue, arguments=None, **flags):
        """Declares a stream, unless arguments has another x-queue-type."""
        return self.channel.queue_declare(
            queue, **{"durable": True, **flags}, arguments={"x-queue-type": "stream", **(arguments or {})})

    def publish(self, key, body=b"m", exchange="", mandatory=False, **properties):
        """Publishes a message and waits for its confirm, so RabbitMQ gives it a chunk of its own."""
        if not (self.publisher and self.publisher.is_open):
            self.publisher = self.connection.channel()
            self.publisher.confirm_delivery()
        properties = pika.BasicProperties(**{"delivery_mode": 2, **properties})
        self.publisher.basic_publish(exchange, key, body, properties, mandatory)

    def fill(self, queue, count, arguments=None, body=b"m"):
        """Declares a stream and publishes messages to it."""
        self.declare(queue, arguments)
        for _ in range(count):
            self.publish(queue, body)

    def consume(self, queue, arguments=None, prefetch=1000, **flags):
        if prefetch:
            self.channel.basic_qos(prefetch_count=prefetch)
        return Consumer(self, queue, arguments, flags)

    def replay(self, queue, arguments=None, **properties):
        """Starts a consumer, publishes END, and returns the deliveries before that message."""
        consumer = self.consume(queue, {"x-stream-offset": "first"} if arguments is None else arguments)
        self.publish(queue, END, **properties)
        return consumer.until_end()

    def wait(self, condition):
        end = time.monotonic() + PATIENCE
        while not condition() and time.monotonic() < end and self.channel.is_open:
            self.connection.process_data_events(QUIET)


class Consumer:
    """Collects deliveries without acknowledging them."""

    def __init__(self, client, queue, arguments, flags):
        self.client, self.received = client, []
        self.tag = client.channel.basic_consume(
            queue, lambda _, *message: self.received.append(Delivery(*message)), arguments=arguments, **flags)

    def take(self, count):
        """Waits for count deliveries, and returns them with any others that arrive at once."""
        self.client.wait(lambda: len(self.received) >= count)
        self.client.sync()
        self.client.connection.sleep(QUIET)
        taken, self.received = self.received, []
        return taken

    def until_end(self):
        def ended():
            return self.received and self.received[-1].body == END

        self.client.wait(ended)
        if not ended():
            self.client.sync()
            raise TimeoutError(f"the last message did not arrive after {offsets(self.received)}")
        return self.received[:-1]
