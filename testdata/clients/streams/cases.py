"""The cases of the stream comparison, except for retention."""

import datetime
import decimal
import itertools
import secrets
import time

import pika
from pika import exceptions

from client import END, eventually, offset, offsets, section
from retention import SMALL_SEGMENTS

FIRST = {"x-stream-offset": "first"}
FILTER, UNFILTERED, VALUE = "x-stream-filter", "x-stream-match-unfiltered", "x-stream-filter-value"


def show(arguments):
    return " ".join(f"{key}={value!r}" for key, value in arguments.items()) or "no arguments"


def bodies(deliveries):
    return [d.body.decode() for d in deliveries]


@section
def declare(c):
    for flags in [{}, {"durable": False}, {"exclusive": True}, {"auto_delete": True}]:
        c.case(show(flags), lambda: c.declare("".join(flags) or "s", **flags))
    c.case("server-named", lambda: c.declare(""))
    for argument, values in {
        "x-max-age": ["1Y", "1M", "2D", "1h", "1m", "1s", "99999999999999999999Y", "0s", "1d", "10", "1.5h", "1h30m",
                      "1s ", 5, "s", "-1s", ""],
        "x-max-length-bytes": [0, 2**40, -1, "1"],
        "x-initial-cluster-size": [3, 0, "a"],
        "x-queue-leader-locator": ["balanced", "x"],
        "x-stream-max-segment-size-bytes": [0, -1, "a", 4 * 10**9],
        "x-stream-filter-size-bytes": [32, 15, 256, "a"],
        "x-max-length": [1], "x-message-ttl": [1], "x-expires": [1000], "x-overflow": ["drop-head"],
        "x-dead-letter-exchange": ["a"], "x-dead-letter-strategy": ["at-most-once"], "x-max-priority": [1],
        "x-single-active-consumer": [True], "x-queue-mode": ["lazy"], "x-queue-version": [2],
        "x-delivery-limit": [1], "x-consumer-timeout": [1000], "x-queue-master-locator": ["x"],
        "x-quorum-initial-group-size": [3], "x-max-in-memory-length": [1], "x-unknown": [1],
    }.items():
        for i, value in enumerate(values):
            c.case(show({argument: value}), lambda: c.declare(f"{argument[2:]}.{i}", {argument: value}))
    for kind, arguments in itertools.product(["classic", "quorum"], [{"x-max-age": "1h"}, SMALL_SEGMENTS]):
        c.case(f"{kind} with {show(arguments)}", lambda: c.declare(kind, {"x-queue-type": kind, **arguments}))


@section
def redeclare(c):
    age = {"x-max-age": "1h"}
    c.case("first", lambda: c.declare("s", age))
    c.case("same", lambda: c.declare("s", age))
    c.case("passive", lambda: c.channel.queue_declare("s", passive=True))
    c.case("without x-max-age", lambda: c.declare("s"))
    c.case("without a type", lambda: c.channel.queue_declare("s", durable=True, arguments=age))
    for flags in [{"durable": False}, {"auto_delete": True}, {"exclusive": True}]:
        c.case(show(flags), lambda: c.declare("s", age, **flags))
    for more in [{"x-max-age": "60m"}, {"x-max-length-bytes": 5}, SMALL_SEGMENTS, {"x-initial-cluster-size": 1},
                 {"x-stream-filter-size-bytes": 32}, {"x-max-length": 32}, {"x-queue-leader-locator": "balanced"},
                 {"x-queue-type": "classic"}, {"x-queue-type": "quorum"}, {"x-unknown": 1}]:
        c.case(show(more), lambda: c.declare("s", {**age, **more}))
    for kind in ["classic", "quorum"]:
        c.case(f"{kind} as a stream", lambda: c.declare(kind, {"x-queue-type": kind}) and c.declare(kind))


@section
def start(c):
    names = (f"s{i}" for i in itertools.count())

    def read(arguments, count=4):
        queue = next(names)
        c.fill(queue, count)
        return offsets(c.replay(queue, arguments))

    def beyond_the_end():
        c.fill("beyond", 4)
        consumer = c.consume("beyond", {"x-stream-offset": 6})
        for body in [b"4", b"5", b"6", END]:
            c.publish("beyond", body)
        return offsets(consumer.until_end())

    c.case("default", lambda: read({}))
    c.case("6 when the next offset is 4", beyond_the_end)
    for value in ["first", "last", "next", b"first", 0, 2, 3, 4, -1, "1h", "1Y"]:
        c.case(repr(value), lambda: read({"x-stream-offset": value}))
    for year in [1970, 2020, 2200]:
        c.case(f"year {year}", lambda: read({"x-stream-offset": datetime.datetime(year, 1, 1)}))
    for value in ["first", "last", "next", 0, "1h"]:
        c.case(f"{value!r} when empty", lambda: read({"x-stream-offset": value}, 0))
    for value in ["FIRST", "3", "0s", "1d", "bad", "", True, None, [1], decimal.Decimal("1.5")]:
        c.case(repr(value), lambda: c.consume("s0", {"x-stream-offset": value}) and None)


@section
def times(c):
    """Assumes that the broker's clock is that of this machine."""

    def by_timestamp():
        c.fill("s", 2)
        boundary = int(time.time()) + 1
        c.connection.sleep(boundary + 0.05 - time.time())
        c.publish("s", timestamp=1)  # not the arrival time
        at = datetime.datetime.fromtimestamp(boundary, datetime.timezone.utc)
        return offsets(c.replay("s", {"x-stream-offset": at}))

    def by_interval():
        c.fill("old", 2)
        c.connection.sleep(1.1)
        return offsets(c.replay("old", {"x-stream-offset": "1s"}))

    c.case("timestamp between two messages", by_timestamp)
    c.case("interval after all messages", by_interval)


@section
def consume(c):
    def read(arguments=FIRST, **flags):
        return offsets(c.consume("s", arguments, **flags).take(3))

    def global_qos(own):
        c.channel.basic_qos(prefetch_count=5, global_qos=True)
        return read(prefetch=own)

    def global_after_own():
        c.channel.basic_qos(prefetch_count=10)
        c.channel.basic_qos(prefetch_count=2, global_qos=True)
        return offsets(c.consume("s", FIRST, prefetch=0).take(2))

    def two(**flags):
        first, second = c.consume("s", FIRST, **flags), c.consume("s", {"x-stream-offset": 1})
        return offsets(first.take(3)) + offsets(second.take(2))

    c.case("fill", lambda: c.fill("s", 3))
    c.case("no prefetch", lambda: read(prefetch=0))
    c.case("global prefetch only", lambda: global_qos(0))
    c.case("global, then own prefetch", lambda: global_qos(10))
    c.case("own, then global prefetch", global_after_own)
    c.case("no-ack", lambda: read(auto_ack=True))
    c.case("no-ack without prefetch", lambda: read(prefetch=0, auto_ack=True))
    c.case("two consumers", two)
    c.case("beside an exclusive consumer", lambda: two(exclusive=True))
    for more in [{"x-priority": 1}, {"x-cancel-on-ha-failover": True}, {"x-unknown": 1}]:
        c.case(show(more), lambda: read({**FIRST, **more}))
    c.case("basic.get", lambda: c.channel.basic_get("s"))
    c.case("basic.get with no-ack", lambda: c.channel.basic_get("s", auto_ack=True))
    c.case("queue.purge", lambda: c.channel.queue_purge("s"))
    for kind, arguments in itertools.product(["classic", "quorum"], [FIRST, {FILTER: "a"}, {UNFILTERED: True}]):
        c.case(f"{kind} with {show(arguments)}",
               lambda: c.declare(kind, {"x-queue-type": kind}) and c.consume(kind, arguments) and None)


@section
def credit(c):
    def after(action, count):
        """Returns the deliveries before and after an action, with a prefetch count of 4."""
        consumer = c.consume("s", FIRST, prefetch=4)
        before = consumer.take(4)
        action(c.channel)
        return offsets(before) + offsets(consumer.take(count))

    def in_transaction(finish):
        return lambda ch: (ch.tx_select(), ch.basic_ack(4, multiple=True), finish(ch))

    def cancelled():
        consumer = c.consume("s", FIRST, prefetch=4)
        before = consumer.take(4)
        c.channel.basic_cancel(consumer.tag)
        c.channel.basic_ack(4, multiple=True)
        return offsets(before) + offsets(consumer.take(0)) + offsets(c.consume("s", FIRST, prefetch=2).take(2))

    def separate():
        first = c.consume("s", FIRST, prefetch=2)
        first.take(2)
        second = c.consume("s", FIRST, prefetch=2)
        second.take(2)
        c.channel.basic_ack(3)
        c.channel.basic_ack(4)
        return offsets(second.take(2)) + offsets(first.take(0))

    c.case("fill", lambda: c.fill("s", 12))
    for name, count, action in [
        ("nothing", 0, lambda ch: None),
        ("ack of one", 1, lambda ch: ch.basic_ack(1)),
        ("acks out of order", 4, lambda ch: [ch.basic_ack(tag) for tag in (4, 2, 3, 1)]),
        ("ack multiple", 4, lambda ch: ch.basic_ack(4, multiple=True)),
        ("ack of all", 4, lambda ch: ch.basic_ack(0, multiple=True)),
        ("nack with requeue", 4, lambda ch: ch.basic_nack(4, multiple=True)),
        ("nack without requeue", 4, lambda ch: ch.basic_nack(4, multiple=True, requeue=False)),
        ("reject with requeue", 4, lambda ch: [ch.basic_reject(tag) for tag in (1, 2, 3, 4)]),
        ("reject without requeue", 4, lambda ch: [ch.basic_reject(tag, requeue=False) for tag in (1, 2, 3, 4)]),
        ("recover", 4, lambda ch: ch.basic_recover(requeue=True)),
        ("larger prefetch later", 0, lambda ch: ch.basic_qos(prefetch_count=8)),
        ("unknown tag", 0, lambda ch: ch.basic_ack(9)),
        ("uncommitted ack", 0, in_transaction(lambda ch: None)),
        ("committed ack", 4, in_transaction(lambda ch: ch.tx_commit())),
        ("ack rolled back", 0, in_transaction(lambda ch: ch.tx_rollback())),
    ]:
        c.case(name, lambda: after(action, count))
    c.case("cancel, ack and consume again", cancelled)
    c.case("two consumers of a channel", separate)
    c.case("all messages remain", lambda: offsets(c.replay("s")))


@section
def filters(c):
    names = (f"s{i}" for i in itertools.count())

    def read(arguments):
        queue = next(names)
        c.declare(queue)
        for value in ["a", "b", None, "c", "A", "a"]:
            c.publish(queue, headers=value and {VALUE: value})
        return offsets(c.replay(queue, {**FIRST, **arguments}, headers={VALUE: "a"}))

    def number_as_value():
        c.declare("number")
        c.publish("number", headers={VALUE: 5})
        return offsets(c.replay("number", {**FIRST, FILTER: "a", UNFILTERED: True}))

    for arguments in [{}, {FILTER: "a"}, {FILTER: ["a"]}, {FILTER: ["c", "a", "z"]}, {FILTER: "a", UNFILTERED: True},
                      {FILTER: "a", UNFILTERED: False}, {UNFILTERED: True}, {FILTER: "a", "x-stream-offset": 1},
                      {FILTER: []}, {FILTER: 5}, {FILTER: ["a", 5]}, {FILTER: "a", UNFILTERED: "yes"}]:
        c.case(show(arguments), lambda: read(arguments))
    c.case("a number as the message's value", number_as_value)


@section
def chunks(c):
    """RabbitMQ stores messages that arrive together in one chunk."""

    def burst(queue):
        c.declare(queue)
        c.channel.tx_select()
        for i in range(300):
            c.channel.basic_publish("", queue, b"m", pika.BasicProperties(headers={VALUE: "ab"[i % 2]}))
        c.channel.tx_commit()
        c.consume(queue, {"x-stream-offset": 0}).take(300)

    def filtered():
        burst("filtered")
        consumer = c.consume("filtered", {**FIRST, FILTER: "a"})
        c.publish("filtered", END, headers={VALUE: "a"})
        return sorted({d.properties.headers[VALUE] for d in consumer.until_end()})

    def from_offset():
        burst("offset")
        return offsets(c.replay("offset", {"x-stream-offset": 297}))

    def last():
        counts = []
        for queue in ["last1", "last2", "last3"]:  # one burst can end with a chunk of one message
            burst(queue)
            counts.append(len(c.replay(queue, {"x-stream-offset": "last"})))
        return "one message" if counts == [1, 1, 1] else "several messages"

    c.case("values that the filter 'a' delivers", filtered)
    c.case("offset within a chunk", from_offset)
    c.case("'last'", last)


def plain(value):
    """Converts a header value so that its text does not depend on pika's version."""
    if isinstance(value, dict):
        return {key: "TIME" if key == "time" else plain(value[key]) for key in sorted(value)}
    if isinstance(value, list):
        return [plain(element) for element in value]
    if isinstance(value, datetime.datetime):
        return value.strftime("%Y-%m-%dT%H:%M:%S")
    return int(value) if isinstance(value, int) and not isinstance(value, bool) else value


def describe(delivery):
    properties = {key: value for key, value in vars(delivery.properties).items() if value is not None}
    return f"exchange={delivery.method.exchange!r} key={delivery.method.routing_key!r} {plain(properties)}"


@section
def messages(c):
    def round_trip(queue, **properties):
        c.declare(queue)
        c.publish(queue, **properties)
        return " ".join(describe(d) for d in c.replay(queue))

    def body(data):
        c.fill(f"body{len(data)}", 1, body=data)
        return [d.body == data for d in c.replay(f"body{len(data)}")]

    def expired():
        c.declare("expired")
        c.publish("expired", expiration="1")
        c.connection.sleep(0.1)
        return offsets(c.replay("expired"))

    def priorities():
        c.declare("priorities")
        for priority in (1, 9, 5):
            c.publish("priorities", b"%d" % priority, priority=priority)
        return bodies(c.replay("priorities"))

    for name, properties in {
        "no properties": {"delivery_mode": None},
        "transient": {"delivery_mode": 1},
        "properties": {"content_type": "text/plain", "content_encoding": "gzip", "delivery_mode": 2, "priority": 3,
                       "correlation_id": "c", "reply_to": "r", "expiration": "60000", "message_id": "m",
                       "timestamp": 1700000000, "type": "t", "app_id": "a"},
        "simple headers": {"headers": {"s": "text", "i": -5, "l": 2**40, "b": True, "v": None, "x": b"\xff",
                                       "t": datetime.datetime(2020, 1, 1), "x-s": "text"}},
        "nested headers": {"headers": {"array": [1, "a"], "table": {"k": 1}}},
        "nested x- headers": {"headers": {"x-array": [1, "a"], "x-table": {"k": 1}}},
        "own x-stream-offset": {"headers": {"x-stream-offset": 77}},
        "filter value": {"headers": {VALUE: "a"}},
        "CC and BCC": {"headers": {"CC": ["c"], "BCC": ["b"]}},
    }.items():
        c.case(name, lambda: round_trip(name, **properties))
    for data in [b"", bytes(range(256)) * 5000]:
        c.case(f"body of {len(data)} bytes", lambda: body(data))
    c.case("expired message", expired)
    c.case("order of priorities", priorities)


@section
def routing(c):
    def through(kind, key, arguments=None):
        c.declare(kind)
        c.channel.exchange_declare(kind, kind)
        c.channel.queue_bind(kind, kind, key, arguments)
        for word in ["a", "b"]:
            c.publish(word, word.encode(), exchange=kind, headers={"h": word})
        return [(d.method.exchange, d.method.routing_key, offset(d)) for d in c.replay(kind)]

    def beside_a_queue():
        for queue, kind in [("one", "stream"), ("two", "stream"), ("queue", "quorum")]:
            c.declare(queue, {"x-queue-type": kind})
            c.channel.queue_bind(queue, "amq.topic", "k")
            c.channel.queue_bind(queue, "amq.topic", "#")
        c.publish("two")
        c.publish("k", exchange="amq.topic")
        return offsets(c.replay("one")), offsets(c.replay("two")), describe(c.consume("queue").take(1)[0])

    def mandatory():
        try:
            return c.publish("k", exchange="amq.direct", mandatory=True) or "confirmed"
        except exceptions.UnroutableError as error:
            return f"returned {error.messages[0].method.reply_code}"

    def transaction(queue, finish):
        c.declare(queue)
        c.channel.tx_select()
        for body in [b"1", b"2"]:
            c.channel.basic_publish("", queue, body)
        finish()
        c.channel.basic_publish("", queue, END)
        c.channel.tx_commit()
        return bodies(c.consume(queue, FIRST).until_end())

    def dead_letter(queue, arguments):
        c.declare(queue + ".dead")
        c.declare(queue, {"x-queue-type": "classic", "x-dead-letter-exchange": "",
                          "x-dead-letter-routing-key": queue + ".dead", **arguments})
        c.publish(queue)
        if not arguments:
            c.channel.basic_reject(c.consume(queue).take(1)[0].method.delivery_tag, requeue=False)
        return " ".join(describe(d) for d in c.consume(queue + ".dead", FIRST).take(1))

    for binding in [("direct", "a"), ("fanout", ""), ("topic", "*"), ("headers", "", {"h": "b"})]:
        c.case(binding[0], lambda: through(*binding))
    c.case("two streams and a queue", beside_a_queue)
    c.case("mandatory, bound", lambda: c.channel.queue_bind("one", "amq.direct", "k") and mandatory())
    c.case("mandatory, unbound", lambda: c.channel.queue_unbind("one", "amq.direct", "k") and mandatory())
    c.case("commit", lambda: transaction("commit", c.channel.tx_commit))
    c.case("rollback", lambda: transaction("rollback", c.channel.tx_rollback))
    c.case("rejected dead letter", lambda: dead_letter("rejected", {}))
    c.case("expired dead letter", lambda: dead_letter("expired", {"x-message-ttl": 0}))


@section
def delete(c):
    def counts():
        c.fill("counted", 3)
        c.consume("counted", FIRST).take(3)
        c.channel.basic_ack(3, multiple=True)
        eventually(lambda: c.declare("counted").method.message_count == 3)  # RabbitMQ updates it periodically
        return "messages={0.message_count} consumers={0.consumer_count}".format(c.declare("counted").method)

    def filled(queue, **flags):
        c.fill(queue, 2)
        return f"messages={c.channel.queue_delete(queue, **flags).method.message_count}"

    def consumed(queue, **flags):
        cancelled = []
        c.fill(queue, 2)
        c.channel.add_on_cancel_callback(cancelled.append)
        c.consume(queue, FIRST).take(2)
        c.channel.queue_delete(queue, **flags)
        c.wait(lambda: cancelled)
        c.channel.basic_ack(2, multiple=True)
        return f"cancelled={len(cancelled)}"

    def again():
        c.fill("filled", 1)
        return offsets(c.replay("filled"))

    c.case("counts of declare-ok", counts)
    c.case("with messages", lambda: filled("filled"))
    c.case("consume afterwards", lambda: c.consume("filled"))
    c.case("offsets of a new stream of that name", again)
    c.case("if-empty", lambda: filled("if-empty", if_empty=True))
    c.case("if-unused without a consumer", lambda: filled("unused", if_unused=True) and None)
    c.case("with a consumer", lambda: consumed("consumed"))
    c.case("if-unused with a consumer", lambda: consumed("if-unused", if_unused=True))


@section
def default_type(c):
    def untyped(queue, **flags):
        c.channel.queue_declare(queue, **flags)
        c.channel.queue_declare(queue, **flags)
        return c.broker.http("GET", f"queues/{c.vhost}/{queue}")[1]["type"]

    c.broker.put(f"vhosts/{c.vhost}", {"default_queue_type": "stream"})
    c.case("durable", lambda: untyped("s", durable=True))
    c.case("again with the type", lambda: c.declare("s"))
    c.case("read", lambda: c.publish("s") or offsets(c.replay("s")))
    c.case("x-max-age", lambda: untyped("age", durable=True, arguments={"x-max-age": "1h"}))
    c.case("x-message-ttl", lambda: untyped("ttl", durable=True, arguments={"x-message-ttl": 1}))
    c.case("classic", lambda: untyped("classic", durable=True, arguments={"x-queue-type": "classic"}))
    c.case("exclusive", lambda: untyped("exclusive", exclusive=True))
    c.case("auto-delete", lambda: untyped("auto", durable=True, auto_delete=True))
    c.case("non-durable", lambda: untyped("transient"))


@section
def permissions(c):
    user, password = c.vhost, secrets.token_hex(16)
    c.case("fill", lambda: [c.fill(queue, 1) for queue in ["readable", "writable"]] and None)
    c.close()
    c.broker.put(f"users/{user}", {"password": password, "tags": ""})
    try:
        c.broker.put(f"permissions/{c.vhost}/{user}",
                     {"configure": r"^(own|amq\.direct)$", "write": "^writable$", "read": r"^(readable|amq\.direct)$"})
        c.credentials = pika.PlainCredentials(user, password)
        c.case("declare", lambda: c.declare("own"))
        c.case("declare without configure", lambda: c.declare("other"))
        c.case("delete without configure", lambda: c.channel.queue_delete("readable"))
        c.case("consume", lambda: offsets(c.consume("readable", FIRST).take(1)))
        c.case("consume without read", lambda: c.consume("writable", FIRST))
        c.case("bind", lambda: c.channel.queue_bind("writable", "amq.direct", "k"))
        c.case("bind without write", lambda: c.channel.queue_bind("readable", "amq.direct", "k"))
        c.case("publish without write", lambda: c.publish("writable"))
        c.close()
    finally:
        c.broker.http("DELETE", f"users/{user}")


@section
def cursors(c):
    cursor = {**FIRST, "x-stream-cursor": "c"}

    def acknowledge():
        c.fill("s", 4)
        received = c.consume("s", cursor).take(4)
        c.channel.basic_ack(2, multiple=True)
        return offsets(received)

    c.case("first consumer acknowledges two", acknowledge)
    c.case("second consumer", lambda: offsets(c.replay("s", cursor)))
