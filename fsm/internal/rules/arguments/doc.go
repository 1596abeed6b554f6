// Package arguments defines the arguments of queues and exchanges, and the keys of policies. It
// validates declarations in RabbitMQ's order and with its error texts, and derives the [Rules] that
// a queue follows.
//
// Apply uses all of it, so a result may change only with a feature level.
package arguments
