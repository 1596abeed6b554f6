// Package termhash computes the hash by which RabbitMQ's management API names the arguments of a
// binding: Erlang's portable hash, phash2, of the list of {name, type, value} tuples.
package termhash
