"""The cases of the stream comparison that concern retention."""

from client import eventually, offset, section

SMALL_SEGMENTS = {"x-stream-max-segment-size-bytes": 1000}  # RabbitMQ removes only whole segments
KB = b"k" * 1000


def set_policy(c, queue, definition, apply_to="streams", kind="policies"):
    c.broker.put(f"{kind}/{c.vhost}/{queue}",
                 {"pattern": f"^{queue}$", "apply-to": apply_to, "definition": definition})


def oldest(c, queue, start="first"):
    """Returns the offset at which a consumer starts, on a channel of its own."""
    outer, c.channel = c.channel, c.connection.channel()
    consumer = c.consume(queue, {"x-stream-offset": start}, prefetch=1)
    c.publish(queue, KB)  # RabbitMQ applies retention when it starts a segment
    first = offset(consumer.take(1)[0])
    c.channel.close()
    c.channel = outer
    return first


def trimmed(c, queue, arguments):
    c.fill(queue, 10, arguments, KB)
    return "removes old messages" if eventually(lambda: oldest(c, queue) > 0) else "keeps old messages"


@section
def size_limit(c):
    limit = {"x-max-length-bytes": 5000, **SMALL_SEGMENTS}
    c.case("argument", lambda: trimmed(c, "argument", limit))
    c.case("a removed offset is clamped", lambda: oldest(c, "argument", 0) > 0)
    for apply_to in ["streams", "queues", "all"]:
        set_policy(c, apply_to, {"max-length-bytes": 5000}, apply_to)
        c.case(f"policy for {apply_to}", lambda: trimmed(c, apply_to, SMALL_SEGMENTS))
    set_policy(c, "larger", {"max-length-bytes": 10**9})
    c.case("policy above the argument", lambda: c.fill("larger", 20, limit, KB) or oldest(c, "larger"))
    set_policy(c, "smaller", {"max-length-bytes": 5000})
    c.case("policy below the argument", lambda: trimmed(c, "smaller", {**limit, "x-max-length-bytes": 10**9}))
    set_policy(c, "capped", {"max-length-bytes": 10**9})
    set_policy(c, "capped", {"max-length-bytes": 5000}, kind="operator-policies")
    c.case("operator policy", lambda: trimmed(c, "capped", SMALL_SEGMENTS))
    set_policy(c, "raised", {"max-length-bytes": 10**9}, kind="operator-policies")
    c.case("operator policy above the argument", lambda: c.fill("raised", 20, limit, KB) or oldest(c, "raised"))
    set_policy(c, "classic", {"max-length-bytes": 5000}, "classic_queues")
    c.case("policy for classic_queues", lambda: c.fill("classic", 10, SMALL_SEGMENTS, KB) or oldest(c, "classic"))
    set_policy(c, "length", {"max-length": 1, "message-ttl": 1}, "queues")
    c.case("max-length and message-ttl", lambda: c.fill("length", 10, SMALL_SEGMENTS, KB) or oldest(c, "length"))
    c.case("within one segment", lambda: trimmed(c, "segment", {"x-max-length-bytes": 5000}))


@section
def age_limit(c):
    c.case("argument", lambda: trimmed(c, "argument", {"x-max-age": "1s", **SMALL_SEGMENTS}))
    c.case("within one segment", lambda: trimmed(c, "segment", {"x-max-age": "1s"}))


@section
def age_policy(c):
    def put(kind, value):
        status, answer = c.broker.http("PUT", f"{kind}/{c.vhost}/p", {"pattern": "^$", "definition": {"max-age": value}})
        return "ok" if status < 300 else f"{status} {answer and answer['reason']!r}"

    set_policy(c, "policy", {"max-age": "1s"})
    set_policy(c, "larger", {"max-age": "1h"})
    c.case("fill", lambda: c.fill("larger", 10, {"x-max-age": "1s", **SMALL_SEGMENTS}, KB))
    c.case("policy", lambda: trimmed(c, "policy", SMALL_SEGMENTS))
    set_policy(c, "smaller", {"max-age": "1s"})
    c.case("policy below the argument", lambda: trimmed(c, "smaller", {"x-max-age": "1h", **SMALL_SEGMENTS}))
    c.case("policy above the argument", lambda: (oldest(c, "larger"), oldest(c, "larger"))[1])
    for value in ["2h", "0s", "bad", 5]:
        c.case(f"max-age={value!r}", lambda: put("policies", value))
    c.case("operator policy", lambda: put("operator-policies", "2h"))
