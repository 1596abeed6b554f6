// Package dedup remembers the header values by which exchanges and queues detect duplicates.
//
// AMQP has no producer sequences, so its clients deduplicate by a header. The window must survive
// the failover that causes duplicates, so it is replicated. A value is stored as 128 bits of its
// SHA-256: about 60 bytes in memory and 20 in each snapshot. At a limit, a window forgets a value
// and lets a duplicate through; it never drops a message that is not one.
//
// RabbitMQ's deduplication plugin has two modes, both of which use a [Window]:
//
//   - A queue with x-message-deduplication drops a message while another with the same value is in
//     the queue. Its window tracks the queue: each value refers to a message by sequence, so
//     every way of removing that message ends the value at once. Ended values are evicted lazily.
//   - An exchange of type x-message-deduplication has a cache of the values that it routed.
package dedup
