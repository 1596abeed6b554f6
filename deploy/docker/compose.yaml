# Three nodes on one host, to try a cluster. See docs/operate/containers.md.
#   ./create-secrets
#   docker compose up --build --wait
#   docker compose exec n1 /warren cluster status
# Clients on the host use AMQP on ports 5672-5674 and HTTP on 15672-15674 of 127.0.0.1.
# They log in as warren, with the password in the file .env.
x-node: &node
  image: warren
  pull_policy: never # n1 builds the image for all three
  restart: unless-stopped
  stop_grace_period: 20s # longer than --close-within
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  secrets: [cluster]
  # Readiness, so that "up --wait" returns when the cluster serves clients. Compose does not restart
  # an unhealthy container.
  healthcheck:
    test: [CMD, /warren, health]
    interval: 5s
    timeout: 4s
    retries: 4
    start_period: 5m

x-environment: &environment
  WARREN_BOOTSTRAP_EXPECT: "3"
  WARREN_JOIN: n1,n2,n3
  WARREN_BIND: 0.0.0.0
  WARREN_CLUSTER_SECRET_FILE: /run/secrets/cluster
  WARREN_CLUSTER_TLS: ${WARREN_CLUSTER_TLS:-require}
  WARREN_DEFAULT_USER: warren
  WARREN_DEFAULT_PASSWORD: &password ${WARREN_DEFAULT_PASSWORD:?run ./create-secrets beside compose.yaml}
  WARREN_ANONYMOUS: none
  # The login of the command line inside the containers.
  WARREN_USER: warren
  WARREN_PASSWORD: *password
  WARREN_LOG_FORMAT: json

services:
  n1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    hostname: n1
    volumes: ["n1:/data"]
    ports:
      - "${PUBLISH_HOST:-127.0.0.1}:${N1_AMQP_PORT:-5672}:5672"
      - "${PUBLISH_HOST:-127.0.0.1}:${N1_HTTP_PORT:-15672}:15672"
    environment:
      <<: *environment
      WARREN_NODE_ID: n1
      WARREN_ADVERTISE: n1
  n2:
    <<: *node
    hostname: n2
    volumes: ["n2:/data"]
    ports:
      - "${PUBLISH_HOST:-127.0.0.1}:${N2_AMQP_PORT:-5673}:5672"
      - "${PUBLISH_HOST:-127.0.0.1}:${N2_HTTP_PORT:-15673}:15672"
    environment:
      <<: *environment
      WARREN_NODE_ID: n2
      WARREN_ADVERTISE: n2
  n3:
    <<: *node
    hostname: n3
    volumes: ["n3:/data"]
    ports:
      - "${PUBLISH_HOST:-127.0.0.1}:${N3_AMQP_PORT:-5674}:5672"
      - "${PUBLISH_HOST:-127.0.0.1}:${N3_HTTP_PORT:-15674}:15672"
    environment:
      <<: *environment
      WARREN_NODE_ID: n3
      WARREN_ADVERTISE: n3

secrets:
  cluster:
    file: secrets/cluster

volumes:
  n1:
  n2:
  n3:
