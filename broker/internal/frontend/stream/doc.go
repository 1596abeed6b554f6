// Package stream serves RabbitMQ's binary stream protocol, on every node and for every stream.
//
// A publish frame becomes commands that the holder sends to the leader, and is confirmed once a majority
// has fsynced them. A subscription is a consumer on the leader that gets no deliveries: package replica
// reads the messages from this node's copy. The leader answers every query and runs the groups.
//
// # Goroutines and locks
//
// The reader handles each request before it reads the next frame. It passes publishes to the worker of
// the connection's only channel, so that it still reads credit while they are blocked. Each subscription
// has a goroutine. Others exist while offsets are being stored, while streams are being dropped, and while
// a group's member renews its lease.
//
// connection.turn serializes requests with the dropping of streams, and is held while waiting for the
// leader. connection.mu is taken by callbacks of the holder, and precedes only the output buffer's lock.
// offsetWriter.mu is a leaf.
package stream
