// Package table reads and edits AMQP 0-9-1 field tables and message properties in their encoded
// form.
//
// The state machine stores arguments and properties as the bytes that the client sent and needs
// only a few fields of them, so nothing here builds a decoded tree: fields alias their input, and
// edits return copies. Every function accepts arbitrary bytes without panicking.
//
// The results decide routing and dead-letter headers, so they are part of the replicated behaviour
// and may change only with a new feature level.
package table
