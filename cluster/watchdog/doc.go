// Package watchdog times a node's disk operations, and stops a node whose disk fails or hangs
// (rule 19).
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// While Raft's main goroutine is blocked in a write, it does not check its leader lease, but other
// goroutines keep sending heartbeats. The followers would therefore never replace a leader with a
// hung disk. A Watchdog wraps the log store and the stable store and reports the first error or
// timeout to Options.OnFailure. All later calls fail. Oldest reveals a stall before that.
//
// One goroutine checks the running calls until Close, and OnFailure runs in another.
package watchdog
