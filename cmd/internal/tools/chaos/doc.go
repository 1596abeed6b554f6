// Package chaos implements "warren chaos". It runs clients of both protocols against a cluster of
// real processes, injects faults, and checks what the clients observed against Warren's guarantees.
//
// [Run] injects a seeded random sequence of process, network, disk and clock faults, either into
// three nodes that it starts or, through shell hooks, into an existing [Target]. [Failover] kills
// the leader repeatedly and measures how long clients wait. [Abuse] sends bad input to every port
// and checks that healthy clients are unaffected. Packages history, amqpcheck and closes decide what
// is a violation, and for streams a streamLedger does.
//
// Two faults of Run aim at workers: "client freeze" silences native clients for up to 10 s, and
// "repeated transfer" changes the leader up to eight times, with pauses below 0.4 s.
//
// The calling goroutine controls the cluster and injects one fault at a time. Each client runs in
// its own goroutine, and all of them have returned when a run ends. Each mutex in this package
// guards one small structure, and only the history's is acquired while another is held.
//
// # Checks
//
// Most faults last up to 5 s, occasionally 20 s, and leave a majority healthy. Those that slow
// nodes down last 12 to 20 s. Run then heals the cluster, drains the queues and checks the
// guarantees in docs/use/reliability.md. On nodes that it has started, it also checks the following:
//
//   - Routing, length limits, TTLs, delays and dead-lettering are exact.
//   - With one node down, a publish is confirmed at least every 15 s.
//   - A waiting consumer gets a message before its queue has confirmed publishes for 8 s.
//   - With one full disk, publishing continues, and that node stays up and catches up.
//   - Without faults, a ready message reaches a new consumer within a second.
//   - Every byte of a backlog of large bodies, which two queues share, arrives unchanged.
//   - All nodes end with equal state, and leak no goroutines, files or memory.
//
// Run also has the clients of packages amqpcheck, nativecheck, mqttcheck and streamcheck, unless it
// tests a Target. A closed connection fails the run unless package closes explains it, or the fault
// "rot" had corrupted its queue.
//
// The fault "interrupted snapshot" pauses or kills the leader while a follower receives a snapshot.
// The run fails if no transfer was interrupted, or if another node closes a connection.
package chaos
