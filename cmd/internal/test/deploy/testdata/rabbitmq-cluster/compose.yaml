# Three nodes of RabbitMQ, which start in order. The test changes only the image.
x-node: &node
  image: rabbitmq:4-management
  environment:
    RABBITMQ_ERLANG_COOKIE: cluster
    RABBITMQ_DEFAULT_USER: app
    RABBITMQ_DEFAULT_PASS: secret
  healthcheck:
    test: rabbitmq-diagnostics -q check_running

services:
  mq1:
    <<: *node
    hostname: mq1
    volumes: ["./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro", "mq1:/var/lib/rabbitmq"]
  mq2:
    <<: *node
    hostname: mq2
    volumes: ["./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro", "mq2:/var/lib/rabbitmq"]
    depends_on: {mq1: {condition: service_healthy}}
  mq3:
    <<: *node
    hostname: mq3
    environment: {RABBITMQ_DEFAULT_USER: app, RABBITMQ_DEFAULT_PASS: secret} # its cookie is in a file
    volumes:
      - ./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro
      - mq3:/var/lib/rabbitmq
      - ./cookie:/var/lib/rabbitmq/.erlang.cookie:ro
    depends_on: {mq2: {condition: service_healthy}}

networks:
  default:
    ipam: {config: [{subnet: 10.79.0.0/24}]}

volumes: {mq1: {}, mq2: {}, mq3: {}}
