# Adds STOMP to compose.yaml, on ports 61613-61615 of 127.0.0.1. See docs/operate/containers.md.
#   docker compose -f compose.yaml -f stomp.yaml up --build --wait
services:
  n1:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N1_STOMP_PORT:-61613}:61613"]
    environment: &environment
      WARREN_STOMP_ADDR: ":61613"
      WARREN_WEBSOCKET_ORIGINS: ${WARREN_WEBSOCKET_ORIGINS:-}
  n2:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N2_STOMP_PORT:-61614}:61613"]
    environment: *environment
  n3:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N3_STOMP_PORT:-61615}:61613"]
    environment: *environment
