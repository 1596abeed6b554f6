// Package sweep runs the leader's background tasks that move or remove messages: it expires
// messages and unused queues, routes dead letters, releases delayed messages, and trims queues whose
// length limit was lowered.
//
// The replicated state records all pending work, so a new leader continues where the old one
// stopped. Each command moves a message atomically, and each task works in bounded steps, so that
// one large queue does not delay the others. A task that depends on time sleeps until the earliest
// deadline in its schedule, which applied entries update.
//
// An isolated deadline is met within about 2 ms plus one commit. After each round, a task pauses
// for 5 ms per message handled, at most 20 ms. Under steady load it therefore writes 50 to 100
// entries per second rather than one per message, and removal is up to 20 ms late. An expired
// message is never delivered meanwhile. A new leader waits one second before it deletes a queue
// that was already unused, so that clients can reconnect.
//
// Each of the five tasks has a goroutine, and dead-letter routing briefly starts more. No lock of
// this package is held while a dispatcher's is taken.
package sweep
