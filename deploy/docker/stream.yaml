# Adds the stream protocol to compose.yaml, on ports 5552-5554 of 127.0.0.1. See docs/operate/containers.md.
#   docker compose -f compose.yaml -f stream.yaml up --build --wait
# Stream clients connect to the address that a node advertises, so each node names its published port.
services:
  n1:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N1_STREAM_PORT:-5552}:5552"]
    environment:
      WARREN_STREAM_ADDR: ":5552"
      WARREN_ADVERTISE_STREAM: ${STREAM_HOST:-127.0.0.1}:${N1_STREAM_PORT:-5552}
  n2:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N2_STREAM_PORT:-5553}:5552"]
    environment:
      WARREN_STREAM_ADDR: ":5552"
      WARREN_ADVERTISE_STREAM: ${STREAM_HOST:-127.0.0.1}:${N2_STREAM_PORT:-5553}
  n3:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N3_STREAM_PORT:-5554}:5552"]
    environment:
      WARREN_STREAM_ADDR: ":5552"
      WARREN_ADVERTISE_STREAM: ${STREAM_HOST:-127.0.0.1}:${N3_STREAM_PORT:-5554}
