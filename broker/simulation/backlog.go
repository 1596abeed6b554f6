package simulation

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// backlogQueue is drained only slowly, so snapshots link the log segments that hold its bodies, and
// later vacate them.
const backlogQueue = "backlog"

// publishBursts starts a publisher that now and then fills a log segment with bodies of mixed sizes.
func (w *Workload) publishBursts(name string, r *rand.Rand) {
	w.publishers.Go(func() {
		a := w.connect(w.producing, name, r)
		if a == nil {
			return
		}
		defer a.conn.Close(w.waiting)
		var confirms sync.WaitGroup
		defer confirms.Wait()
		for n := 1; w.producing.Err() == nil; n++ {
			id := w.history.Publishing(name, n, backlogQueue)
			body := history.Small(id, r.IntN(segmentBytes>>(1+r.IntN(6))))
			if !w.send(a, publish{"", backlogQueue, client.Message{MessageID: id, Body: body}}, &confirms) {
				return
			}
			if n%16 == 0 {
				pause(w.producing, time.Duration(r.IntN(6000))*time.Millisecond)
			}
		}
	})
}

// checkStored reads the backlog on a running node, and fails the run if the node has corruption that
// no fault explains. Clients would not notice it, because the node repairs itself.
func (n *Nemesis) checkStored(i int) {
	if n.cluster.corrupted {
		return
	}
	m := n.cluster.Server(i).Machine()
	vhost, _ := m.Vhost("/")
	if q, ok := m.Queue(vhost.Number, backlogQueue); ok {
		_, _, _ = m.Read(q.Number, 1, 1<<20, 1<<30, nil) // records any corruption
	}
	if corrupt, _ := m.Damaged(); len(corrupt) > 0 {
		n.history.Violation("node %s has corrupted its own data: %v", n.cluster.machines[i].name, &corrupt[0])
	}
}
