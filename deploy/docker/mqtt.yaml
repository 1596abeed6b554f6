# Adds MQTT to compose.yaml, on ports 1883-1885 of 127.0.0.1. See docs/operate/containers.md.
#   docker compose -f compose.yaml -f mqtt.yaml up --build --wait
services:
  n1:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N1_MQTT_PORT:-1883}:1883"]
    environment: &environment
      WARREN_MQTT_ADDR: ":1883"
  n2:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N2_MQTT_PORT:-1884}:1883"]
    environment: *environment
  n3:
    ports: ["${PUBLISH_HOST:-127.0.0.1}:${N3_MQTT_PORT:-1885}:1883"]
    environment: *environment
