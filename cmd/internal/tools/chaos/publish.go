package chaos

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// maxUnconfirmed limits the number of publishes that one publisher has in flight.
const maxUnconfirmed = 1000

// publish publishes on a series of sessions until the publishing phase ends, and waits for all
// outcomes.
func (a *agent) publish() {
	for generation := 1; a.publishing.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.publishing, name, nil)
		if err != nil {
			return // the publishing phase is over
		}
		until, cancel := context.WithTimeout(a.publishing, a.randomDuration(time.Second, 20*time.Second))
		a.publishOn(until, s, name)
		cancel()
		a.disconnect(s)
	}
}

// pendingPublish is a publish that awaits its confirm.
type pendingPublish struct {
	clients.Publish
	pending clients.Pending
}

// publishOn publishes on one session until the session ends or ctx is done. It first retries the
// previous session's publishes to the deduplicating queue whose outcome is unknown.
func (a *agent) publishOn(ctx context.Context, s clients.Session, publisher string) {
	inFlight := make(chan pendingPublish, maxUnconfirmed)
	var unresolved, unsent []clients.Publish
	var outcomes sync.WaitGroup
	outcomes.Go(func() { unresolved = a.recordOutcomes(inFlight) })
	defer func() {
		close(inFlight)
		outcomes.Wait()
		a.retries = append(unresolved, unsent...)
	}()
	publish := func(p clients.Publish) bool {
		pending, ok := s.Publish(a.waiting, p)
		if ok {
			inFlight <- pendingPublish{p, pending}
		} else if p.Key == dedupQueue {
			unsent = append(unsent, p)
		}
		return ok
	}
	for _, p := range a.retries {
		publish(p)
	}
	began := time.Now()
	for number := 1; ctx.Err() == nil; {
		if a.rand.IntN(200) == 0 && !a.external && !a.publishTransaction(s, fmt.Sprintf("%s-t%d", publisher, number)) {
			return
		}
		for due := time.Since(began).Seconds() * a.rate; float64(number) < due && ctx.Err() == nil; number++ {
			p := a.compose(publisher, number)
			if !publish(p) || p.Key == dedupQueue && a.rand.IntN(2) == 0 && !publish(p) {
				return
			}
		}
		poll.Sleep(ctx, a.randomDuration(time.Millisecond, 20*time.Millisecond))
	}
}

// recordOutcomes records the outcome of each publish in the history. It returns the publishes that
// are safe to retry: those to the deduplicating queue whose outcome is unknown.
func (a *agent) recordOutcomes(inFlight <-chan pendingPublish) (unresolved []clients.Publish) {
	for m := range inFlight {
		switch outcome, err := m.pending.Wait(a.waiting); {
		case err != nil:
			a.reportUnexpected("message "+m.ID, err)
		case outcome == clients.Confirmed:
			a.confirmed.Add(1)
			a.history.Confirmed(m.ID)
		case outcome == clients.Refused:
			a.history.Refused(m.ID)
		case m.Key == dedupQueue:
			unresolved = append(unresolved, m.Publish)
		}
	}
	return unresolved
}

// publishTransaction publishes a few messages in one transaction. It returns false if the session
// has ended.
func (a *agent) publishTransaction(s clients.Session, name string) bool {
	tx, ok := s.Begin(a.waiting)
	if !ok {
		return false
	}
	var ids []string
	for i := range 2 + a.rand.IntN(3) {
		queue := a.plainQueues()[a.rand.IntN(3)]
		id := a.history.Publishing(name, i+1, queue)
		ids = append(ids, id)
		tx.Publish(clients.Publish{Key: queue, ID: id, Body: history.Small(id, a.rand.IntN(5000))})
	}
	a.history.Transaction(name, [2]string{}, ids...)
	a.commitAndRecord(tx, name)
	return true
}

// commitAndRecord commits a transaction and records its outcome in the history.
func (a *agent) commitAndRecord(tx clients.Transaction, name string) {
	switch outcome, err := tx.Commit(a.waiting); {
	case err != nil:
		a.reportUnexpected("transaction "+name, err)
	case outcome == clients.Confirmed:
		a.confirmed.Add(1)
		a.history.Committed(name)
	case outcome == clients.Refused:
		a.history.TransactionRefused(name)
	case outcome == clients.Abandoned:
		a.history.RolledBack(name)
	}
}
