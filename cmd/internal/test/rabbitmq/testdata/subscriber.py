"""subscriber.py HOST:PORT VHOST DESTINATION ID [LAST] opens a durable subscription.

With LAST, it then sends that body to the destination, and prints the bodies that it receives up to it.
"""
import queue
import sys

import stomp

address, vhost, destination, subscription, *last = sys.argv[1:]
host, port = address.split(":")
connection = stomp.Connection12([(host, int(port))], vhost=vhost)
frames = queue.Queue()
listener = stomp.ConnectionListener()
listener.on_message = listener.on_receipt = listener.on_error = frames.put
connection.set_listener("", listener)
connection.connect("guest", "guest", wait=True)

headers = {"durable": "true", "auto-delete": "false"}
if destination.startswith("/exchange/"):
    headers["exclusive"] = "false"
if not last:
    headers["receipt"] = "subscribed"
connection.subscribe(destination, subscription, "client-individual", headers)
if last:
    connection.send(destination, last[0])
while (frame := frames.get()).cmd == "MESSAGE":
    print(frame.body)
    connection.ack(frame.headers["ack"])
    if frame.body in last:
        break
assert frame.cmd != "ERROR", frame
connection.disconnect()
