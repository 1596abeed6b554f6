// Package jsontable converts between decoded JSON and AMQP field tables, as RabbitMQ's management
// API does. It also writes JSON arrays that are too long to hold in memory.
package jsontable
