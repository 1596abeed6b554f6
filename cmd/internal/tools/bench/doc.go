// Package bench is the load generator of "warren bench". It measures throughput, confirm latency
// and end-to-end latency through a Protocol driver: native, AMQP 0-9-1 or NATS JetStream. It also
// tracks every message, so that a run with failures reports losses and duplicates.
//
// Each publisher has one goroutine that sends and one that collects confirms; each consumer has
// one goroutine. They record latencies separately and merge them when they finish. A Pattern instead
// has one goroutine per client, which waits for each answer.
//
// A Day (day*.go) keeps one load running while other clients cause housekeeping.
package bench
