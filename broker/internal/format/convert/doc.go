// Package convert translates messages between AMQP 1.0 and the stored form, which is that of 0-9-1.
//
// The header reserved.AMQP10 keeps what the translation would lose. It is itself an AMQP 1.0 message:
// the original annotations, properties, application properties and footer, around a placeholder for
// the body. An empty data section stands for a body that is stored bare, and a null amqp-value for
// one that is stored encoded. Any publisher can forge the header, so it is validated when it is read,
// and its user-id is not trusted.
package convert
