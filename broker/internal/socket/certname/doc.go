// Package certname derives user names from client certificates. It spells them as RabbitMQ does, so
// that migrated users can log in.
package certname
