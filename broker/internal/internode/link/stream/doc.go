// Package stream carries messages between the leader and one member, reliably, over successive
// connections. The leader calls [Stream.Dial]; the member passes inbound connections to an
// [Acceptor].
//
// Each direction is one sequence of bytes, which the sender keeps until the receiver acknowledges
// it. The handshake of a new connection says how many bytes each side has, and both continue there.
// The bytes are frames: small messages, pieces of large messages, and acknowledgements, which also
// serve as pings.
//
// Messages arrive exactly once, and in order within a lane. A large message delays the later
// messages of its own lane only. Any other small message arrives before every message, of any lane,
// that was sent after it.
//
// A running stream has three goroutines. The reader calls the [Handler], the writer writes whatever
// has accumulated, and the watcher schedules pings and measures silence.
package stream
