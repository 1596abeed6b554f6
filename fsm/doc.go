// Package fsm is Warren's replicated state machine. It owns the vhosts, exchanges, queues,
// bindings, policies, users, permissions and messages, and defines how each committed log entry
// changes them.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// The leader encodes commands into a log entry with a [Batch]. Once Raft has committed the entry,
// every node passes it to [Machine.Apply], which gives each command a [Result] and notifies the
// [Observer]. The other methods of [Machine] read the state, or save and restore it.
//
// # Determinism
//
// The same entries in the same order produce the same state and the same hash on every node. Apply
// never reads a clock, draws a random number or starts a goroutine, and no effect depends on map
// iteration order or routing order. The entry encoding, the state hash, the snapshot image and the
// meaning of each command may change only with a new feature level. "Rule N" in comments refers to
// docs/internals/invariants.md.
//
// # Terms
//
//   - Batch clock: the leader's time in Unix ms, carried by each entry. It is the only time that
//     the state machine knows, and it never decreases.
//   - Number: the identity of a vhost, exchange or queue. Numbers are never reused. Users are
//     numbered separately.
//   - Sequence: the position of a message in its queue, starting at 1.
//   - Live message: a message that has not been acknowledged, dropped or killed. The state machine
//     does not know about consumers, so unacknowledged messages are live too.
//   - Claimed message: a live message of a length-limited queue that is reserved for delivery.
//   - Ready message: a live message that is neither claimed nor unacknowledged.
//   - Dying message: a message that was rejected, expired or dropped, and stays in its queue until
//     a [DeadLetter] command routes it.
//   - Draining queue: a deleted queue that still has dying messages.
//   - Trashed message: a removed message that an operator can still restore. See trash.go.
//   - Stream: a queue from which only retention removes messages. A cursor is a named sequence in it.
//   - Recorded session: a client connection that outlives a leadership. See [SessionRecord].
//   - Cold start: a start after the whole cluster was down, which drops everything transient.
//
// # State hash
//
// The hash is the sum, modulo 2⁶⁴, of a hash per object. Each queue keeps the sum of its messages'
// hashes, so an update or the deletion of a queue takes constant time. It detects faults, not
// forgery.
//
// # Delayed messages
//
// Each exchange keeps its delayed messages in an unnamed queue, which reuses message files,
// snapshots, hashing and repair. A queue per delay would be unbounded, and timers would not survive
// a failover. Apply reads no files, so it could not find one exchange's messages in a shared queue.
// For the same reason the command that releases a message carries its body, which is therefore
// logged twice. Apply checks the due time against the cluster clock.
//
// Each such queue has a heap of due times (16 bytes per message), and each vhost a heap of those
// queues. A message that waits for a retry instead keeps its position, and its due time is stored
// with its delivery count.
//
// A queue with deliver-at-header keeps its scheduled messages in such queues too, one for each exchange
// name, so that counting them reads no file. They are not routed again.
//
// A table maps the hash of each x-delay-id to its copies. Unlike a deduplication window it never
// evicts, because a replaced message would then be delivered. A new ID beyond a limit is refused.
//
// # Restoring a backup
//
// An [ExportReader] turns another cluster's export into commands, which load it beside the state
// until [FinishRestore] makes it the state. See docs/internals/decisions/restore.md.
//
// # Concurrency
//
// This package starts no goroutines of its own. The lock order is Machine.applying, which keeps
// changes and their notifications in order, then Machine.mu, which guards the state. Reads release
// Machine.mu before they load bodies from disk. A snapshot captures references under Machine.mu and
// is written without it, taking it again only briefly to record where messages were written.
//
// # Layout
//
// This package holds the vhosts, exchanges, queues and bindings, and the commands that span several
// tables. Other replicated data belongs in internal/tables, and tables.go connects it.
package fsm
