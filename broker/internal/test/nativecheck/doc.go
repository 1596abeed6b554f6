// Package nativecheck runs clients of package client under faults, and checks what an application
// may rely on while its session resumes:
//
//   - A subscriber gets every message from its exclusive queue once and in order. A gap needs a
//     [client.Loss] that names the queue.
//   - A message that a subscriber or a worker holds or has acknowledged is not delivered to an
//     application again, unless the holder requeues it or a Loss counts it.
//   - The workers of a shared queue acknowledge every confirmed message.
//   - A message uses an attempt only if an application requeues it, or if a worker seems to crash to
//     a leader that stays. A node's stop, a leader change and a stop of Handle with busy handlers use none.
//   - A consumer or a call of Handle ends only when the workload stops it.
//
// Each Loss and each failed settlement needs a [Cause] in the run's [Timeline]. A transfer, a stop
// or a kill of the leader is not a cause. A run in which the leader changed fails if no subscriber
// resumed its session, unless each attempt has a cause.
//
// The timeline must show one of the following:
//
//   - [SameLeader]: the client's sockets were reset. Or the client was away for about 15 s, and the
//     leader was slow, paused, or cut off from the client or from a majority.
//   - [Late]: a freeze, or such a fault of the old or new leader, kept the client away for as long
//     as a new leader waits. A lost queue needs 15 s.
//   - [ClusterRestart]: every node was down between one leader and the next.
//   - [NoLeader]: the client was away for 10 s, mostly without a reachable leader. This justifies
//     only [client.ErrOutcomeUnknown].
//
// [Workload.Freeze] silences clients without closing their sockets. A freeze is a cause only if it
// makes a client late for a new leader.
//
// The simulation and the chaos runs both use the package, which is therefore outside broker and
// cmd. The cluster must have reached its highest feature level.
//
// The clients' goroutines block only on channels, timers and sockets, so they also run in virtual
// time. The ledger has the only lock, which is taken before that of the history.
package nativecheck
