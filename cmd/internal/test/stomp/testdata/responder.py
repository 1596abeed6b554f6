"""responder.py NAME HOST:PORT VERSION is a responder, as clients_test.go describes it."""
import queue
import sys

import stomp

name, address, version = sys.argv[1:]
host, port = address.split(":")
kinds = {"1.0": stomp.Connection10, "1.1": stomp.Connection11, "1.2": stomp.Connection12}
connection = kinds[version]([(host, int(port))], auto_decode=False)
frames = queue.Queue()
listener = stomp.ConnectionListener()
listener.on_connected = listener.on_message = listener.on_error = frames.put
listener.on_disconnected = lambda: frames.put(None)
connection.set_listener("", listener)

connection.connect("guest", "guest")
frame = frames.get()
assert frame.cmd == "CONNECTED" and frame.headers["version"] == version, frame
connection.subscribe(f"/topic/request.{name}.*", "s", "client")
connection.send(f"/topic/reply.{name}", "ready")
while frame := frames.get():
    assert frame.cmd == "MESSAGE", frame
    text = frame.headers["destination"].endswith(".text")
    connection.send(f"/topic/reply.{name}", frame.body.decode().upper() if text else frame.body)
    keys = {"1.0": ["message-id"], "1.1": ["message-id", "subscription"], "1.2": ["ack"]}
    connection.ack(*(frame.headers[key] for key in keys[version]))
sys.exit("the connection was closed")
