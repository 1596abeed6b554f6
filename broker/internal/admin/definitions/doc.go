// Package definitions imports and exports users, vhosts, permissions, parameters, policies, queues,
// exchanges and bindings in RabbitMQ's JSON format.
//
// An import has three steps. Parse checks the syntax and finds the entries. A planner turns each
// entry into commands and tries them on an fsm.Draft, so that the state machine's own rules decide
// what is valid and what changes. Only if no entry has a problem does a broker.Importer apply the
// commands that change something.
//
// A Loader imports files when a node starts. The package starts no goroutines.
package definitions
