// Generate writes the method structs of package amqp091 from methods.txt. It is run by go generate
// in that package's directory.
package main
