# Three nodes on one host, to try a cluster. In production, use one host per node.
#   docker compose -f deploy/docker/compose.yaml up --build
#   docker compose -f deploy/docker/compose.yaml exec n1 /warren cluster status
# Clients log in as warren. Set WARREN_DEFAULT_PASSWORD to replace its password, change-me.
# The nodes trust their network; see docs/security.md to add TLS.
# The nodes advertise the names n1, n2 and n3, so clients must be on the same container network.
x-node: &node
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile
  image: warren
  restart: unless-stopped
  stop_grace_period: 20s # longer than --close-within
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  WARREN_BOOTSTRAP_EXPECT: "3"
  WARREN_JOIN: n1:5690,n2:5690,n3:5690
  WARREN_NATIVE_ADDR: 0.0.0.0:5670
  WARREN_AMQP_ADDR: 0.0.0.0:5672
  WARREN_HTTP_ADDR: 0.0.0.0:15672
  WARREN_RAFT_ADDR: 0.0.0.0:5680
  WARREN_GOSSIP_ADDR: 0.0.0.0:5690
  WARREN_DEFAULT_USER: warren
  WARREN_DEFAULT_PASSWORD: ${WARREN_DEFAULT_PASSWORD:-change-me}
  WARREN_ANONYMOUS: none
  # The login of the command line inside the containers.
  WARREN_USER: warren
  WARREN_PASSWORD: ${WARREN_DEFAULT_PASSWORD:-change-me}
  WARREN_LOG_FORMAT: json

services:
  n1:
    <<: *node
    hostname: n1
    volumes: ["n1:/data"]
    environment:
      <<: *environment
      WARREN_NODE_ID: n1
      WARREN_ADVERTISE_NATIVE: n1:5670
      WARREN_ADVERTISE_AMQP: n1:5672
      WARREN_ADVERTISE_HTTP: n1:15672
      WARREN_ADVERTISE_RAFT: n1:5680
      WARREN_ADVERTISE_GOSSIP: n1:5690
  n2:
    <<: *node
    hostname: n2
    volumes: ["n2:/data"]
    environment:
      <<: *environment
      WARREN_NODE_ID: n2
      WARREN_ADVERTISE_NATIVE: n2:5670
      WARREN_ADVERTISE_AMQP: n2:5672
      WARREN_ADVERTISE_HTTP: n2:15672
      WARREN_ADVERTISE_RAFT: n2:5680
      WARREN_ADVERTISE_GOSSIP: n2:5690
  n3:
    <<: *node
    hostname: n3
    volumes: ["n3:/data"]
    environment:
      <<: *environment
      WARREN_NODE_ID: n3
      WARREN_ADVERTISE_NATIVE: n3:5670
      WARREN_ADVERTISE_AMQP: n3:5672
      WARREN_ADVERTISE_HTTP: n3:15672
      WARREN_ADVERTISE_RAFT: n3:5680
      WARREN_ADVERTISE_GOSSIP: n3:5690

volumes:
  n1:
  n2:
  n3:
