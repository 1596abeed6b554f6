import asyncio
import json
import logging
from concurrent.futures import ThreadPoolExecutor

import aio_pika

import job

# A job keeps its thread after its channel has closed, so the default number is too small.
threads = ThreadPoolExecutor(100)


async def handle(message):
    async with message.process():
        await asyncio.wrap_future(threads.submit(job.run, json.loads(message.body)))


async def main():
    connection = await aio_pika.connect_robust(job.URLS[0])
    channel = await connection.channel()
    await channel.set_qos(prefetch_count=job.PREFETCH)
    queue = await channel.declare_queue("jobs", durable=True, arguments=job.QUEUE_ARGUMENTS)
    await queue.consume(handle)
    await asyncio.Future()


logging.basicConfig(level=logging.INFO)
asyncio.run(main())
