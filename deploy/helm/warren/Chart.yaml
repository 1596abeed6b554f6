apiVersion: v2
name: warren
description: A replicated message broker for AMQP 0-9-1 and 1.0 clients
type: application
version: 0.1.0
kubeVersion: ">=1.25.0-0"
home: https://github.com/warrenmq/warren
keywords: [amqp, message-broker, rabbitmq]
