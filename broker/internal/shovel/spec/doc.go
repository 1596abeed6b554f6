// Package spec parses the definition of a dynamic shovel, which is the JSON value of a parameter,
// and hides the passwords in it. It accepts the keys of RabbitMQ's AMQP 0-9-1 shovels. No error
// quotes a URI. The package starts no goroutines.
package spec
