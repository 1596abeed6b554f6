// Package systems starts local clusters of Warren, RabbitMQ and NATS for side-by-side benchmarks.
// Nodes are child processes that listen on loopback addresses. Each cluster keeps its data in a
// temporary directory, which Stop removes.
package systems
