// Package metrics serves a node's Prometheus metrics under RabbitMQ's names and paths, and the
// series of single queues, connections and channels.
//
// Every scrape takes a fresh census.Broker and describes it by the tables in this package. The only
// state is the ranking that decides which queues get series of their own. The package starts no
// goroutine. docs/reference/metrics.md lists the metrics.
package metrics
