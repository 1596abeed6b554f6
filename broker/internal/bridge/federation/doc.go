// Package federation links exchanges and queues to those of other brokers, as RabbitMQ's plugin does.
//
// A Planner derives the links from a vhost's upstreams, sets and policies. Each link is a managed
// shovel: package shovel connects it, moves its messages and runs its goroutines. This package declares
// what a link needs on its upstream, keeps the bindings there current, and rewrites headers.
//
// Links store nothing here. A new leader plans them again, and finds their messages on the upstreams.
package federation
