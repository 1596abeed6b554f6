// Package shovel runs the cluster's dynamic shovels on the leader. A shovel moves messages from a
// source to a destination, each of which is a vhost of this cluster or another AMQP 0-9-1 broker.
//
// A source puts its deliveries into an inbox. A transfer takes them out in batches, sends each batch
// through an outlet, and acknowledges what the destination has confirmed. One batch is in flight at
// a time. If the destination refuses messages or fails, the outlet retries while the source stays
// connected, because each requeue counts against the delivery limit of a quorum queue. For the same
// reason, a shovel that is stopped first forwards what it has received: see stop.go.
//
// A local exchange takes a message even if some of its queues are full. The replicated state keeps
// their copies: see fsm.PublishOrDefer.
//
// A message that reaches no queue is either retried like a refused one, or dropped and counted: see
// message.confirm. A remote destination reports it with a return: see flight.
//
// A local source delivers only while the inbox has room. A remote one cannot be paused, so its
// prefetch count follows the size of its messages, and deliveries that still exceed the inbox wait in
// the spool. A body that exceeds the inbox stays in its queue or file, and is read for each send.
//
// A shovel holds a slot while it connects or runs. Vhosts share the slots and the rate of attempts.
//
// A stream does not remember acknowledgements, so a streamReader tells each consumer where to start.
// It replicates its position before each acknowledgement. With dest-stream-cursor, the position is a
// cursor of the destination instead, which moves in the same command as the messages. A position also
// identifies its stream, because one that is declared again counts from 0: see stream_resume.go.
// source_type.go finds out whether a remote queue is a stream.
//
// An exchange is read through a durable queue, whose name takes the place of a position: see exchangeQueue.
//
// A federation link is a Managed shovel: its Driver names the source queue and rewrites the messages.
//
// # Concurrency
//
// Each shovel has one goroutine, which Runner.Run waits for. Its source and destination start their
// own, and wait for them when they are closed. Runner.mu is taken before a shovel's lock. The lock of
// the inboxes is a leaf.
package shovel
