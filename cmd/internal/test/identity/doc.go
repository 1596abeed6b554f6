// Package identity tests logins with the tokens of identity providers and with the certificates of
// other tools. With the build tag rabbitmq, it also sends them to RabbitMQ.
package identity
