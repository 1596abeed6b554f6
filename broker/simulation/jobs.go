package simulation

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// jobQueue has a backlog and one slow consumer, so a leader change must mark only a few of its messages
// as redelivered.
const (
	jobQueue    = "jobs"
	jobBacklog  = 120
	jobPrefetch = 4
	jobTime     = 150 * time.Millisecond
	// maxMarkedJobs allows for the deliveries that were lost with a connection and for those that the
	// leader was about to make. Some that the client has buffered count towards its next connection.
	maxMarkedJobs = 4 * jobPrefetch
)

// runJobs starts the publisher and the consumer of jobQueue.
func (w *Workload) runJobs(name string, r *rand.Rand) {
	w.consumeThroughout(name, jobQueue, jobPrefetch, jobTime, rand.New(rand.NewPCG(r.Uint64(), 0)))
	w.publishers.Go(func() {
		a := w.connect(w.producing, name+"p", r)
		if a == nil {
			return
		}
		defer a.conn.Close(w.waiting)
		var confirms sync.WaitGroup
		defer confirms.Wait()
		for n := range jobBacklog {
			id := w.history.Publishing(a.name, n+1, jobQueue)
			if !w.send(a, publish{"", jobQueue, client.Message{MessageID: id, Body: history.Small(id, 0)}}, &confirms) {
				return
			}
		}
	})
}
