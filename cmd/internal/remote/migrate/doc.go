// Package migrate copies a broker's definitions to Warren and moves its messages. The source is
// RabbitMQ or another Warren cluster.
//
// Prepare reads both sides and returns a Plan without changing either. Run imports the definitions
// that Warren lacks, then creates a shovel on Warren for each queue that has messages. Messages
// never pass through this package, and it stores nothing: a later run finds its state in the two
// brokers, and adopts the shovels of a run that was killed.
//
// RabbitMQ's statistics lag by seconds and can be turned off, so queues are counted with passive
// declares over AMQP. Statistics only add the unacknowledged messages, which AMQP does not show.
//
// Streams are copied, and never become empty. What is left of one is the distance from its last
// offset, found by reading it, to a cursor of the stream in Warren that records the copy's progress.
//
// A Migration is not safe for concurrent use. Its goroutines only send requests in parallel, and
// end before the call that started them returns.
package migrate
