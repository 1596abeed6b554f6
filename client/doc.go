// Package client is the Go client for Warren's native protocol. It is the package for applications;
// broker/server embeds a node, and broker/brokertest runs one in a test.
//
// [Dial] connects to a cluster, and [Connection.Channel] opens a [Channel] on which to declare
// queues, publish and consume:
//
//	conn, err := client.Dial(ctx, []string{"127.0.0.1:5670"})
//	...
//	defer conn.Close(ctx)
//	ch, err := conn.Channel(ctx)
//	...
//	_, err = ch.DeclareQueue(ctx, client.Queue{Name: "invoices"})
//	...
//	_, err = ch.Publish(ctx, "", "invoices", client.Message{Body: body})
//
// To receive messages, pass a function to [Channel.Handle], or use [Channel.Consume] or
// [Channel.Get] and acknowledge each [Delivery] yourself.
//
// # Reconnection
//
// A [Connection] finds the cluster's leader. When the network connection fails or the leader
// changes, it reconnects. If it cannot dial the leader, a follower relays it.
//
//   - After a leader change or a pause of up to 10 s, the connection resumes its session. It keeps its
//     exclusive queues, its consumers and its unacknowledged deliveries, and no message is repeated.
//   - If it cannot, it restores its channels, declared topology and consumers, and reports a [Loss].
//     Unacknowledged messages are then delivered again, so delivery is at least once. Settling the
//     earlier delivery fails with [ErrStaleDelivery].
//   - Unconfirmed publishes are resent in order. Each carries a producer ID and a sequence number,
//     so the broker applies it only once.
//   - The consumer of a stream continues at its cursor or, if it has none, behind the last message
//     that the application has received. See [StreamOptions].
//   - A resent purge, move, deletion or change of a setting takes effect once, and leaves newer
//     messages, objects and values alone. If that is not possible, as below feature level 8, it
//     fails with [ErrOutcomeUnknown]. So can [Tx.Commit].
//   - Other pending requests are resent.
//
// A connection ends for good if its user loses access; see [Connection.Err]. For TLS and logins,
// see [WithTLS], [WithCredentials], [WithExternalAuth] and [WithToken].
//
// # Blocking and contexts
//
// Unless its documentation says otherwise, a method that takes a context blocks until the broker
// responds, which includes waiting for a reconnection. There is no default timeout. If the context
// ends first, the method returns an error that matches the context's, and a request that was
// already sent may still take effect.
//
// # Errors
//
// When the broker rejects a request, the method returns an [*Error], and the channel stays open.
// Test for a cause with [errors.Is] and the package's error variables, such as [ErrNotFound].
// Requests on a closed channel or connection fail with [ErrClosed].
//
// # Concurrency
//
// The methods of [Connection], [Channel], [Consumer], [Delivery] and [Confirm] are safe for
// concurrent use; those of [Tx] are not. A Connection runs background goroutines until it is
// closed.
package client

// Implementation notes:
//
// A link is one network connection. The supervisor goroutine (Connection.run) establishes one link
// at a time, and each link has a reader and a writer goroutine. Some consumers have one more
// goroutine; see forward.go.
//
// Connection.mu guards the state of the connection and of all its channels. Consumer.mu may be held
// while acquiring Connection.mu, but not the other way round.
