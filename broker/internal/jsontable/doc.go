// Package jsontable converts between decoded JSON and AMQP field tables, as RabbitMQ's management
// API does.
package jsontable
