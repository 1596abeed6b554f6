package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// visitedQueue is read with basic.get by clients that can each reach only one node.
const visitedQueue = "visited"

// Timeouts of a client started by Workload.Visit: for connecting, and for getting and acknowledging
// a message.
const (
	visitDialTimeout = 100 * time.Millisecond
	visitGetTimeout  = 400 * time.Millisecond
)

// Visit starts a client that can reach only one node. It repeatedly connects, gets a message if
// that node claims to be the leader, and disconnects. Unlike other clients it keeps querying a
// deposed leader, which must not deliver messages that were settled through its successor.
func (w *Workload) Visit(name string, node int, r *rand.Rand) {
	address := w.cluster.Addresses()[node : node+1]
	w.consumers.Go(func() {
		for visit := 1; w.faultPhase.Err() == nil; visit++ {
			pause(w.faultPhase, time.Duration(r.IntN(400))*time.Millisecond)
			ctx, cancel := context.WithTimeout(w.faultPhase, visitDialTimeout)
			a := w.connectTo(ctx, address, fmt.Sprintf("%s-%d", name, visit), r)
			cancel()
			if a == nil {
				continue
			}
			ctx, cancel = context.WithTimeout(w.faultPhase, visitGetTimeout)
			if d, err := a.ch.Get(ctx, visitedQueue, false); err == nil && d != nil {
				w.recordDelivery(a, d)
				w.ack(ctx, d)
			}
			cancel()
			w.cluster.Net.Reset(a.name)
			_ = a.conn.Close(ctx)
		}
	})
}
