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
package chaos
