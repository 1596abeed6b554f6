// Package simulation runs a three-node Warren cluster and its clients in virtual time. The network,
// disks and gossip are in memory, so inside a [testing/synctest] bubble long runs of partitions and
// crashes finish in seconds.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// [Run] drives a [Workload] against a [Cluster] while a [Nemesis] injects faults, and checks what
// the clients observed with package history. A seed determines the random choices, so changing the
// order of random draws changes what every seed does. Goroutine scheduling is not deterministic.
//
// Unlike a killed process, a simulated crash discards unsynced data. Disks stall, but never for
// long enough to end a node.
//
// Each node and client runs in its own goroutines, which have exited when Run returns.
//
// # Tests
//
// The tests change users during faults, and check linearizability with porcupine. TestDirected
// forces rare timings, such as a crash during a snapshot install, and TestRestoreUnderFaults
// interrupts restores. TestClocks restarts any subset of a mostly idle cluster with a wrong clock.
//
// Every node has five clients of package amqpcheck, which work in bursts as faults begin. The
// broker may close them only for the reasons in docs/use/reliability.md, and every replica must end with
// one session record per open connection. The clients of package nativecheck work beside them, and
// may lose their sessions only for a cause in the same timeline. TestFailovers runs only these two
// kinds of client, with faults that mostly change the leader. A run of ten seeds or more fails if
// either kind survived too few leader changes; -v prints the numbers.
//
// Two faults aim at workers: a client freeze silences native clients for up to 10 s, and a repeated
// transfer changes the leader up to six times, with pauses below 0.4 s. No consumer may end without a
// cause, and no stop or leader change may use an attempt.
//
// Two work queues have fair keys, and one of them has every limit on deliveries and is paused. Their
// workers check the limits and the turns against the deliveries that they could acknowledge.
//
// Two planners schedule jobs with deliver-at-header for a plain, a limited, a grouped and a fair
// queue. They also replace, cancel and retry jobs, pause the queues, change their policies, and
// delete their exchanges and bindings. Each copy that was not removed must arrive once, and none
// early.
//
// In another vhost, clients and an operator combine queue features, policies, removals, a shovel and the
// trash at random. A ledger replays the committed log: each confirmed copy must be acknowledged by a
// client, queued, trashed or removed for a reason that a client or the operator has asked for, and be in
// only one place (rule 37).
//
// The ledger compares the stored copies before and after each entry with the clients' confirms and
// acknowledgements, the counts of discards, and what each node reads from its files at the same
// index. Only the cluster counts for a deleted or an internal queue, and for deletions from the
// trash. In an entry that concerns one of these, another vhost's discard could therefore hide a
// silent removal; -v prints the number of such entries. TestAccountingCoverage fails if the
// workload stops reaching a reason or a restore.
//
// Two thirds of the seeds also run a trace, on every leader or on one node only. Between its gaps,
// its steps must agree with what the native clients observe.
//
// Every eighth seed of TestSeeds and TestFailovers adds the clients of package mqttcheck, whose closes
// are judged in the same way. With -mqtt, every seed does. Every fourth seed, or with -stream every
// seed, adds those of package streamcheck.
//
// Two kinds of history must be linearizable: the operations on one queue under random faults, and
// redeclarations that race with deletions, revoked permissions and a deposed leader.
//
// The tests named TestPlanted… inject bugs at run time, and TestMutants compiles them into the
// source. They fail unless the checks find each one. docs/internals/testing.md has the commands.
package simulation
