// Package spec parses the definition of a dynamic shovel or a federation upstream, which is the JSON
// value of a parameter, and hides the passwords in it. It accepts RabbitMQ's keys for AMQP 0-9-1.
// No error quotes a URI. The package starts no goroutines.
package spec
