// Package amqpcheck runs AMQP clients on every node of a cluster under faults, and checks what a
// connection may rely on for as long as it stays open:
//
//   - Delivery tags and confirm numbers are consecutive.
//   - Each publish, transaction and request takes effect exactly once, in order.
//   - A message that the connection holds or has acknowledged goes to no other consumer. Neither
//     does the rest of its message group, or of a queue with a single active consumer.
//   - Its exclusive and auto-delete queues, consumers and reply addresses keep working.
//
// After [Workload.StartStreams], it also checks streams:
//
//   - Each confirmed message has one offset, at which every reader sees it.
//   - A consumer starts where it asked to, and then skips only what its filter or retention explains.
//   - A cursor passes no pending message, and does not move back behind an applied acknowledgement.
//     Only one of its consumers receives messages.
//   - Retention removes what exceeds the size or age limit, and nothing else.
//
// After [Workload.StartWorkers], each node has a worker that holds prefetched jobs with a single
// attempt. The workers never crash or requeue, so their dead-letter queue must stay empty, whichever
// node stops or leads.
//
// The clients never repeat a publish, so every duplicate is the broker's. The package reports which
// connections the broker closed; the caller knows the faults and judges whether a close was
// justified. The simulation and the chaos runs both use it.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Each connection has a reader goroutine, and each channel a goroutine that runs a script. They
// block only on channels, timers and the socket, so they also run in virtual time. Each ledger has
// one lock, which is taken before that of the history.
package amqpcheck
