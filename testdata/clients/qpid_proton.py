"""Qpid Proton's part of TestAMQP10Libraries, which starts the cluster and declares the queues.

Usage: qpid_proton.py TLS_DIR CASE URL QUEUE

CASE is a function of this file. QUEUE dead-letters to the queue "second".
"""

import sys

from proton import Delivery, Message, SSLDomain, Url, symbol
from proton.handlers import MessagingHandler, TransactionHandler
from proton.utils import BlockingConnection

TLS_DIR, CASE, URL, QUEUE = sys.argv[1:]
ADDRESS, SECOND = "/queues/" + QUEUE, "/queues/second"

# The Go clients send and expect the same messages.
LARGE = bytes(range(251)) * 12000
BODIES = [b"\x00data\xff", "value", LARGE]
FIELDS = dict(
    durable=True, priority=7, ttl=600, id="id", correlation_id="correlation", user_id=b"app",
    reply_to="/queues/replies", content_type="text/plain", content_encoding="identity",
    creation_time=1700000000, properties={"text": "é", "number": -1 << 40, "flag": True, "ratio": 0.5},
)


def expect(got, want):
    if got != want:
        raise AssertionError(f"got {got!r:.300}, want {want!r:.300}")


def connect(certificate=None, **options):
    tls, url = SSLDomain(SSLDomain.MODE_CLIENT), Url(URL)
    tls.set_trusted_ca_db(TLS_DIR + "/ca.pem")
    tls.set_peer_authentication(SSLDomain.VERIFY_PEER_NAME)
    if certificate:
        files = f"{TLS_DIR}/clients/{certificate}/"
        tls.set_credentials(files + "cert.pem", files + "key.pem", None)
        url.username = url.password = None
    # Proton matches only DNS names in certificates.
    return BlockingConnection(str(url), ssl_domain=tls, sni="localhost", **options)


class Receiver(MessagingHandler):
    """A link with manual credit and settlement."""

    def __init__(self, conn, address=ADDRESS, session=None):
        super().__init__(prefetch=0, auto_accept=False)
        self.conn, self.arrived = conn, []
        self.link = conn.container.create_receiver(session or conn.conn, address, handler=self)

    def on_message(self, event):
        self.arrived.append((event.message, event.delivery))
        self.conn.container.yield_()

    def take(self):
        self.link.flow(1)
        self.conn.wait(lambda: self.arrived)
        return self.arrived.pop(0)

    def drain(self, credit=10):
        """Accepts the messages that are ready, and returns their bodies."""
        self.link.drain(credit)
        self.conn.wait(lambda: self.link.credit == 0)
        self.link.drain_mode = False
        arrived, self.arrived = self.arrived, []
        for _, delivery in arrived:
            self.accept(delivery)
        return [message.body for message, _ in arrived]


class Transaction(TransactionHandler):
    def __init__(self, conn):
        self.conn, self.result = conn, None
        self.tx = conn.container.declare_transaction(conn.conn, handler=self)
        conn.wait(lambda: self.tx.id)

    def on_transaction_committed(self, _):
        self.result = "committed"

    def on_transaction_aborted(self, _):
        self.result = "aborted"

    def on_transaction_commit_failed(self, event):
        self.result = str(event.delivery.remote.condition)

    def send(self, sender, body):
        delivery = self.tx.send(sender.link, Message(body, durable=True))
        self.conn.wait(lambda: delivery.settled)

    def end(self, result):
        self.tx.discharge(result == "aborted")
        self.conn.wait(lambda: self.result)
        expect(self.result, result)


def send(conn):
    sender = conn.create_sender(ADDRESS)
    for body in BODIES:
        sender.send(Message(body, inferred=True, annotations={symbol("x-note"): "note"}, **FIELDS))


def receive(conn):
    receiver = Receiver(conn)
    for body in BODIES:
        message, delivery = receiver.take()
        expect((message.inferred, message.body), (isinstance(body, bytes), body))
        expect(message.annotations["x-note"], "note")
        for name, value in FIELDS.items():
            expect((name, getattr(message, name)), (name, value))
        receiver.accept(delivery)


def transactions(conn):
    senders = [conn.create_sender(address) for address in (ADDRESS, SECOND)]
    first, second = Receiver(conn), Receiver(conn, SECOND)
    for result, want in ("aborted", []), ("committed", ["both"]):
        t = Transaction(conn)
        for sender in senders:
            t.send(sender, "both")
        expect((first.drain(), second.drain()), ([], []))
        t.end(result)
        expect((first.drain(), second.drain()), (want, want))

    senders[0].send(Message("moved"))
    for result, want in ("aborted", []), ("committed", ["moved"]):
        message, delivery = first.take()  # Proton releases it after the abort
        t = Transaction(conn)
        t.tx.accept(delivery)
        t.send(senders[1], message.body)
        t.end(result)
        expect(second.drain(), want)


def drain(conn):
    sender, receiver = conn.create_sender(ADDRESS), Receiver(conn)
    expect(receiver.drain(), [])
    for body in range(3):
        sender.send(Message(body))
    expect(receiver.drain(2), [0, 1])
    expect(receiver.drain(), [2])


def reply(conn):
    replies = conn.create_receiver(None, dynamic=True)
    conn.create_sender(ADDRESS).send(Message("ping", id=1, reply_to=replies.remote_source.address))
    server = connect()
    requests = Receiver(server)
    request, delivery = requests.take()
    server.create_sender(None).send(Message("pong", address=request.reply_to, correlation_id=request.id))
    requests.accept(delivery)
    server.close()
    response = replies.receive()
    expect((response.body, response.correlation_id), ("pong", 1))
    replies.close()


def modified(conn):
    conn.create_sender(ADDRESS).send(Message("work"))
    receiver, dead = Receiver(conn), Receiver(conn, SECOND)
    message, delivery = receiver.take()
    for reason, destination in ("retry", receiver), ("fatal", dead):
        delivery.local.failed, delivery.local.undeliverable = True, destination is dead
        delivery.local.annotations = {symbol("x-reason"): reason}
        receiver.settle(delivery, Delivery.MODIFIED)
        message, delivery = destination.take()
        expect((message.body, message.annotations["x-reason"]), ("work", reason))
        if destination is receiver:
            expect((message.delivery_count, message.first_acquirer), (1, False))
    dead.accept(delivery)


def heartbeats(conn):
    """Proton closes the connection after 4 s of silence, and asks for a frame every 2 s."""
    transport = conn.conn.transport
    frames = transport.frames_input
    conn.wait(lambda: transport.frames_input >= frames + 2)
    drain(conn)


def small_window(conn):
    """The window has room for one message, and Proton closes the connection if it is exceeded."""
    bodies = [LARGE[i:i + 3000] for i in range(20)]
    sender = conn.create_sender(ADDRESS)
    for body in bodies:
        sender.send(Message(body))
    session = conn.conn.session()
    session.incoming_capacity = 8 * 512
    session.open()
    expect(Receiver(conn, session=session).drain(30), bodies)


def external(conn):
    conn.create_sender(ADDRESS).send(Message("signed", user_id=b"robot"))
    expect(Receiver(conn).drain(), ["signed"])


def survive(conn):
    """Holds a delivery, an open transaction and unused credit until each line of input."""
    sender, receiver = conn.create_sender(ADDRESS), Receiver(conn)
    rounds, line = 0, sys.stdin.readline()
    while line:
        sender.send(Message("held", durable=True))
        message, delivery = receiver.take()
        expect(message.body, "held")
        receiver.link.flow(1)
        t = Transaction(conn)
        t.send(sender, rounds)
        print("ok", 2 * rounds + 1, flush=True)
        line = sys.stdin.readline()
        t.tx.accept(delivery)
        t.end("committed")
        conn.wait(lambda: receiver.arrived)
        expect(receiver.drain(), [rounds])
        rounds += 1


OPTIONS = {
    "heartbeats": dict(heartbeat=4),
    "small_window": dict(max_frame_size=512),
    "external": dict(certificate="robot", allowed_mechs="EXTERNAL"),
}
connection = connect(**OPTIONS.get(CASE, {}))
globals()[CASE](connection)
connection.close()
