"""Forwards one loopback port to another, and cuts each connection after a limited number of bytes.

Responses are cut often enough to interrupt every base. Uploads cannot resume, so only every second
connection limits its requests.
"""
import asyncio
import itertools
import math
import sys

numbers = itertools.count()


async def forward(reader, writer, limit, kind):
    try:
        while data := await reader.read(4096):
            writer.write(data[:min(len(data), limit)])
            await writer.drain()
            limit -= len(data)
            if limit < 0:
                print("cut a", kind)
                break
    except ConnectionError:
        pass
    writer.close()


async def serve(from_client, to_client):
    n = next(numbers)
    from_store, to_store = await asyncio.open_connection("127.0.0.1", sys.argv[2])
    await asyncio.gather(
        forward(from_client, to_store, math.inf if n % 2 else 3000, "request"),
        forward(from_store, to_client, 4000 << n % 9, "response"))


async def main():
    server = await asyncio.start_server(serve, "127.0.0.1", sys.argv[1])
    print("listening")
    await server.serve_forever()


asyncio.run(main())
