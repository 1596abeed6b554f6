package migrate

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	// scanInterval is the least pause between scans.
	scanInterval = 500 * time.Millisecond
	// updateInterval is the time between imports of new definitions, unless a new queue needs one.
	updateInterval = 15 * time.Second
	// statisticsLag is how old RabbitMQ's statistics are at most, with its default settings.
	statisticsLag = 7 * time.Second
	// settleTime is how long the source's statistics get to agree with the counts over AMQP.
	settleTime = 3 * statisticsLag
)

// scan lists the queues of both sides, imports new definitions and counts the source's queues. A
// scan that may be the final one also counts the delayed messages.
func (t *transfer) scan(ctx context.Context, mayBeFinal bool) error {
	began := time.Now()
	if mayBeFinal { // first, so that a message that becomes due meanwhile is seen in its queue
		delayed, err := t.from.delayed(ctx)
		if err != nil {
			return atSource(err)
		}
		t.delayed = delayed
	}
	queues, err := t.from.selectedQueues(ctx)
	if err != nil {
		return atSource(err)
	}
	var movable, excluded []*queue
	for _, q := range queues {
		if reason := q.excluded(); reason == "" || reason == linkObjects { // a link's backlog counts as left
			movable = append(movable, q)
		} else {
			excluded = append(excluded, q)
		}
	}
	if t.nextUpdate.IsZero() {
		t.nextUpdate = began.Add(updateInterval)
	}
	if t.options.Follow && began.After(t.nextUpdate) || slices.ContainsFunc(movable, t.copier.isNew) {
		var r remarks
		if err := t.copier.update(ctx, queues, &r); err != nil {
			return err
		}
		t.notices.report(&r)
		t.nextUpdate = time.Now().Add(updateInterval)
	}
	depths, err := t.counter.count(ctx, idsOf(movable))
	if err != nil {
		return atSource(err)
	}
	inWarrenNow, err := t.to.queues(ctx)
	if err != nil {
		return inWarren(err)
	}
	counterparts := byID(inWarrenNow)
	if err := t.streams.count(ctx, movable, counterparts, depths); err != nil {
		return err
	}
	t.excluded = excluded
	t.record(movable, depths, counterparts)
	pause := scanInterval
	if t.options.Follow { // limits the load on a source that is still in production
		pause = max(2*scanInterval, 4*time.Since(began))
	}
	t.nextScan = time.Now().Add(pause)
	return nil
}

// isNew reports whether a source queue has appeared since the last import.
func (c *copier) isNew(q *queue) bool {
	return c.seen[identify("queues", objectOf(map[string]string{"vhost": q.Vhost, "name": q.Name}))] == nil
}

// record updates the tasks with the result of a scan.
func (t *transfer) record(source []*queue, depths map[queueID]depth, counterparts map[queueID]*queue) {
	for _, q := range source {
		k := t.tasks[q.queueID]
		if k == nil {
			k = &task{before: depths[q.queueID].ready}
			if to := counterparts[q.queueID]; to != nil {
				k.warrenBefore = to.messages()
			}
			t.tasks[q.queueID] = k
		}
		k.from = q
	}
	t.progress.Left, t.expiring = 0, nil
	for id, k := range t.tasks {
		k.to = counterparts[id]
		d, listed := depths[id]
		k.setDepth(d)
		if k.listed = listed; !k.listed && k.turns == 0 && k.seen == 0 && k.before == 0 {
			delete(t.tasks, id)
			continue
		}
		t.progress.Left += k.left()
		if k.to != nil && !k.to.Exclusive && k.to.has("expires") {
			t.expiring = append(t.expiring, k)
		}
	}
}

// unaccounted returns the messages that the source's statistics show beyond the ready ones. They
// are unacknowledged or await dead-lettering, or the statistics are out of date. If no message is ready,
// the total is used, because an overloaded quorum queue answers a passive declare with 0.
func (k *task) unaccounted() int64 {
	switch {
	case !k.listed || k.from.isStream():
		return 0
	case k.depth.ready == 0:
		return k.from.messages() + k.from.Dying
	}
	return k.from.Unacked + k.from.Dying
}

// settled reports whether the last scan is final: the source's statistics are recent and show
// nothing but ready messages and none is missing, or they have had enough time to.
func (t *transfer) settled() bool {
	limit := quietTime
	if !t.from.isWarren() {
		if limit = settleTime; time.Since(t.started) < statisticsLag {
			return false
		}
	}
	if time.Since(t.drained) >= limit && time.Since(t.started) >= limit {
		return true
	}
	for _, k := range t.tasks {
		if k.unaccounted() > 0 || k.vanished(0) > 0 {
			return false
		}
	}
	return true
}

func (t *transfer) anyVanished() bool {
	for _, k := range t.tasks {
		if k.vanished(0) > 0 {
			return true
		}
	}
	return false
}

// recount scans both sides after the shovels were stopped early. With Follow, it also imports the
// latest definitions. It waits for the source's statistics only if no message is ready.
func (t *transfer) recount(ctx context.Context) error {
	t.nextUpdate = t.started
	for _, k := range t.tasks {
		if k.depth.hidesBatches { // a batch from just before the stop shows only in a later count
			t.started = time.Now()
		}
	}
	t.nextScan = t.drained.Add(scanInterval) // lets the source requeue what the shovels held
	return t.repeat(ctx, func(ctx context.Context) (bool, error) {
		if time.Now().Before(t.nextScan) {
			return false, nil
		}
		if err := t.scan(ctx, true); err != nil {
			return false, err
		}
		return t.progress.Left > 0 && !t.anyVanished() || t.settled(), t.renew(ctx, true)
	})
}

// renew declares the queues in Warren that have x-expires before a third of their period has
// passed, or with all set at once, so that they are not deleted for being unused.
func (t *transfer) renew(ctx context.Context, all bool) error {
	for _, k := range t.expiring {
		if expiry, _ := k.to.duration("expires"); !all && time.Since(k.renewed) < expiry/3 {
			continue
		}
		path := adminapi.Path("queues", k.to.Vhost, k.to.Name)
		err := t.to.api.Do(ctx, http.MethodPut, path, k.to.definition(), nil)
		switch {
		case adminapi.Temporary(err) || ctx.Err() != nil:
			return inWarren(cmp.Or(err, ctx.Err()))
		case err != nil:
			t.notices.once(k.to.String() + " may expire, because Warren refused to renew it: " + err.Error())
		}
		k.renewed = time.Now()
	}
	return nil
}
