"""A pika client without reconnect logic. See README.md."""

import asyncio
import os
import sys

import pika
from pika.adapters.asyncio_connection import AsyncioConnection

URL, PREFIX = sys.argv[1:]
REPLY_TO = "amq.rabbitmq.reply-to"
running = True
closing = False


def require(condition, problem):
    if not condition:
        print(problem, file=sys.stderr, flush=True)
        os._exit(1)


async def until(condition):
    while not condition():
        await asyncio.sleep(0.002)


async def call(method, *args, done="callback", **options):
    """Calls a method that takes a callback, and returns the callback's argument."""
    result = asyncio.get_running_loop().create_future()
    method(*args, **options, **{done: result.set_result})
    return await result


async def open_channel(connection):
    channel = await call(connection.channel, done="on_open_callback")
    channel.add_on_close_callback(lambda _, why: require(closing, f"channel closed: {why!r}"))
    channel.add_on_cancel_callback(lambda _: require(False, "consumer cancelled"))
    return channel


class Sequence:
    """Messages numbered from 1, and the channel that consumes them."""

    def __init__(self, queue, channel):
        self.queue, self.channel, self.sent, self.received = queue, channel, 0, 0

    def publish(self, channel, **properties):
        self.sent += 1
        channel.basic_publish("", self.queue, str(self.sent), pika.BasicProperties(**properties))

    async def consume(self, prefetch, then=lambda *_: None):
        """Checks each delivery and passes it on. Prefetch 0 means no acknowledgements."""

        def receive(_, method, properties, body):
            self.received += 1
            require(body == b"%d" % self.received and method.delivery_tag == self.received,
                    f"{self.queue}: got message {body} with tag {method.delivery_tag}, want {self.received}")
            then(method.delivery_tag, properties, body)

        await call(self.channel.basic_qos, prefetch_count=prefetch)
        await call(self.channel.basic_consume, self.queue, receive, auto_ack=prefetch == 0)


async def declare(connection, name, **flags):
    sequence = Sequence(f"{PREFIX}.{name}", await open_channel(connection))
    await call(sequence.channel.queue_declare, sequence.queue, **flags)
    return sequence


async def publish_with_confirms(channel, messages):
    confirmed = 0

    def on_confirm(frame):
        nonlocal confirmed
        ack = frame.method
        last = messages.sent if ack.multiple else confirmed + 1
        require(ack.NAME == "Basic.Ack" and confirmed < ack.delivery_tag <= last, f"got {ack} after {confirmed}")
        confirmed = ack.delivery_tag

    await call(channel.confirm_delivery, on_confirm)
    await messages.consume(10, lambda tag, *_: messages.channel.basic_ack(tag))
    while running:
        messages.publish(channel, delivery_mode=2)
        await until(lambda: messages.sent - min(confirmed, messages.received) < 50)
    await until(lambda: confirmed == messages.sent)


async def publish_in_transactions(channel, messages):
    await call(channel.tx_select)
    await messages.consume(0)
    while running:
        channel.basic_publish("", messages.queue, "rolled back")
        await call(channel.tx_rollback)
        for _ in range(3):
            messages.publish(channel)
        await call(channel.tx_commit)
        await until(lambda: messages.sent - messages.received < 50)


async def make_calls(replies, requests):
    def respond(tag, properties, body):
        requests.channel.basic_publish("", properties.reply_to, body)
        requests.channel.basic_ack(tag)

    await requests.consume(1, respond)
    await replies.consume(0)
    while running:
        requests.publish(replies.channel, reply_to=REPLY_TO)
        await until(lambda: replies.received == requests.sent)


async def main():
    global running, closing
    closed = asyncio.Event()

    def on_close(_, why):
        require(closing, f"connection closed: {why!r}")
        closed.set()

    connection = await call(AsyncioConnection, pika.URLParameters(URL), done="on_open_callback",
                            on_open_error_callback=on_close, on_close_callback=on_close)
    confirmed = await declare(connection, "confirmed", durable=True)
    committed = await declare(connection, "committed", exclusive=True)
    requests = await declare(connection, "requests", auto_delete=True)
    held = await declare(connection, "held", durable=True)
    replies = Sequence(REPLY_TO, await open_channel(connection))
    sequences = [confirmed, committed, requests, held]
    loops = asyncio.gather(
        publish_with_confirms(await open_channel(connection), confirmed),
        publish_in_transactions(await open_channel(connection), committed),
        make_calls(replies, requests),
    )
    await held.consume(1)
    rival = await open_channel(connection)
    empty = asyncio.Queue()
    rival.add_callback(empty.put_nowait, [pika.spec.Basic.GetEmpty], one_shot=False)

    checks = 0
    while await asyncio.to_thread(sys.stdin.readline):
        if checks % 3 == 0:
            if held.received:
                held.channel.basic_ack(held.received)
            held.publish(held.channel)
        checks += 1
        marks = [(confirmed, confirmed.sent + 1), (committed, committed.sent + 1),
                 (replies, requests.sent + 1), (held, held.sent)]
        await until(lambda: all(s.received >= mark for s, mark in marks))
        rival.basic_get(held.queue, lambda *_: require(False, "basic.get took the held delivery"))
        await empty.get()
        print("ok", sum(s.received for s in sequences), flush=True)

    running = False
    held.channel.basic_ack(held.received)
    await loops
    await until(lambda: all(s.received == s.sent for s in sequences))
    closing = True
    connection.close()
    await closed.wait()


asyncio.run(main())
