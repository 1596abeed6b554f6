package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	stepInterval = 100 * time.Millisecond // between checks of the running shovels
	// connectTime is how long shovels may fail to connect while none has ever reached the source.
	connectTime = 10 * time.Second
	// maxTurns bounds the shovels per queue without Follow, since publishers may never stop.
	maxTurns = 3
	// maxStalls bounds the stalled shovels per queue. Removing one requeues its messages, which
	// counts towards the source's delivery limit.
	maxStalls = 3
)

// Progress is the state of a running transfer.
type Progress struct {
	Moved   int64 // messages, in this run
	Left    int64 // messages ready at the source or in flight
	Active  int   // queues that have a shovel
	Waiting int   // queues that wait for one
}

// task is the transfer of one source queue.
type task struct {
	from, to *queue // as last listed; to is nil if Warren lacks the queue
	listed   bool   // the source still lists the queue
	depth    depth  // as last counted

	before, warrenBefore int64 // messages on each side when the queue was first seen
	moved                int64
	undercounted         bool // see turn.undercounted
	// seen is a lower bound on the messages that have been in the source queue during the run.
	seen          int64
	overtaken     int64 // offsets of a stream that the source removed before they were copied
	turn          *turn // nil unless the queue has a shovel
	turns, stalls int
	ended         time.Time // when the last shovel was removed
	problem       string    // why messages are not being moved
	shifted       bool      // see offsetsShifted
	renewed       time.Time // when the queue in Warren was last declared
}

// transfer moves messages with a bounded number of shovels.
type transfer struct {
	options  Options
	from     *source
	to       *broker
	copier   *copier
	counter  *counter
	streams  *streams
	shovels  *shovels
	notices  *notifier
	observer Observer
	started  time.Time // the source's statistics must be newer than this

	tasks    map[queueID]*task
	excluded []*queue  // as last listed
	delayed  []Delayed // as last listed
	expiring []*task   // whose queue in Warren has x-expires
	waiting  []*task
	active   []*task
	progress Progress
	adopted  bool // the shovels of an earlier run have been taken over
	attached bool // some shovel has reached the source

	nextScan, nextUpdate time.Time
	drained              time.Time // when the last shovel was removed
}

// run moves messages until there are none left, or with Follow until ctx is cancelled. It always
// tries to remove its shovels and returns a result.
func (t *transfer) run(ctx context.Context) (*Result, error) {
	err := t.repeat(ctx, t.step)
	interrupted := ctx.Err() != nil
	if interrupted {
		err = nil
	}
	ctx = context.WithoutCancel(ctx)
	if stopErr := t.stopAll(ctx); stopErr != nil {
		return t.result(false), errors.Join(err, fmt.Errorf("shovels named %s* are still moving messages; "+
			"run the command again to remove them: %w", shovelPrefix, stopErr))
	}
	if interrupted || err != nil {
		failure := t.recount(ctx) // for the result, even after an error
		err = cmp.Or(err, failure)
	}
	result := t.result(err == nil)
	result.Interrupted = interrupted
	return result, err
}

// repeat calls step until it is done. It outlasts a broker's outage for Stall, and with Follow
// until ctx is cancelled.
func (t *transfer) repeat(ctx context.Context, step func(context.Context) (done bool, err error)) error {
	ticker := time.NewTicker(stepInterval)
	defer ticker.Stop()
	var failingSince time.Time
	for {
		done, err := step(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil && done:
			return nil
		case err == nil:
			failingSince = time.Time{}
		case !adminapi.Temporary(err) && !errors.Is(err, errAMQP):
			return err
		case failingSince.IsZero():
			failingSince = time.Now()
			t.observer.Notice(err.Error() + "; retrying")
		case time.Since(failingSince) >= t.options.Stall && (!t.options.Follow || ctx.Done() == nil):
			return err
		}
		if err != nil {
			for _, k := range t.active { // an outage is not the shovel's stall
				k.turn.progressed, k.turn.undercounted = time.Now(), true
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// step advances the transfer. It can be repeated after an error.
func (t *transfer) step(ctx context.Context) (done bool, err error) {
	if err := t.watch(ctx); err != nil {
		return false, err
	}
	idle := len(t.active)+len(t.waiting) == 0
	if (idle || t.options.Follow || !t.adopted) && !time.Now().Before(t.nextScan) {
		scanned := time.Now()
		if err := t.scan(ctx, !t.options.Follow); err != nil {
			return false, err
		}
		if err := t.adopt(ctx); err != nil {
			return false, err
		}
		t.enqueue()
		// The scan has missed the messages of a shovel that adopt removed.
		current := !t.drained.After(scanned)
		done = !t.options.Follow && len(t.active)+len(t.waiting) == 0 && current && t.settled()
	}
	if err := t.renew(ctx, done); err != nil {
		return false, err
	}
	if err := t.startWaiting(ctx); err != nil {
		return false, err
	}
	t.progress.Active, t.progress.Waiting = len(t.active), len(t.waiting)
	t.observer.Progress(t.progress)
	return done, nil
}

// watch observes the running shovels, and removes those that have finished or stalled.
func (t *transfer) watch(ctx context.Context) error {
	if err := t.observe(ctx); err != nil {
		return err
	}
	now := time.Now()
	var over []*task
	for _, k := range t.active {
		limit := t.options.Stall
		if !t.attached && k.turn.status.State == "terminated" {
			limit = min(limit, connectTime)
		}
		k.problem = k.turn.stalled(now, limit, k.to != nil && k.to.Consumers > 0)
		switch {
		case k.problem != "" && !t.attached && t.options.Parallel < len(t.active)+len(t.waiting):
			return fmt.Errorf("no shovel has reached the source: %s", k.problem) // the rest would fail too
		case k.problem != "":
			t.notices.once(k.from.String() + ": " + k.problem)
		case !k.turn.finished(now):
			continue
		}
		if t.options.Follow && len(t.waiting) == 0 && !k.depth.missing && (k.problem != "" || t.obstacle(k, 0) == "") {
			continue // no other queue needs the place
		}
		if t.options.Follow && k.from.fragile() && k.turn.status.Pending > 0 && !k.depth.missing {
			continue // the source could drop what the shovel holds
		}
		over = append(over, k)
	}
	return t.stop(ctx, over)
}

// observe reads the state of the running shovels and of their source queues.
func (t *transfer) observe(ctx context.Context) error {
	if len(t.active) == 0 {
		return nil
	}
	var ids []queueID
	for _, k := range t.active {
		ids = append(ids, k.from.queueID)
	}
	// In this order, a message that leaves the source in between is still seen in the shovel.
	depths, err := t.counter.count(ctx, ids)
	if err != nil {
		return atSource(err)
	}
	for _, k := range t.active {
		if id := k.from.queueID; k.from.isStream() {
			if depths[id], err = t.streams.recount(ctx, k.to, k.depth, depths[id]); err != nil {
				return err
			}
		}
	}
	statuses, err := t.shovels.statuses(ctx)
	if err != nil {
		return inWarren(err)
	}
	for _, k := range t.active {
		id := k.from.queueID
		t.progress.Left -= k.left()
		k.setDepth(depths[id])
		if k.shifted {
			t.notices.once(id.String() + ": other messages have entered it in Warren, so offsets can differ from the source's")
		}
		moved := k.turn.observe(time.Now(), statuses[shovelFor(id)], k.depth)
		k.moved += moved
		t.progress.Moved += moved
		t.progress.Left += k.left()
		t.attached = t.attached || k.turn.attached
	}
	return nil
}

// left returns the messages that are ready at the source or in the queue's shovel.
func (k *task) left() int64 {
	if k.turn == nil || k.from.isStream() {
		return k.depth.ready
	}
	return k.depth.ready + k.turn.status.Pending
}

// obstacle returns why a queue with the given number of other consumers must not be moved, or "".
func (t *transfer) obstacle(k *task, consumers int) string {
	if reason, ok := t.copier.refused[k.from.queueID]; ok && k.to == nil {
		return reason
	}
	reason := obstacle(k.from, consumers, k.to)
	if reason != "" || t.options.Follow || !k.from.fragile() || k.to.Consumers > 0 {
		return reason
	}
	if limit, ok := k.to.number("max-length"); ok && k.to.messages()-k.to.Unacked+k.depth.ready > limit {
		return "the messages do not fit into the queue in Warren, and the source's delivery limit is too low " +
			"to return some; raise either limit, or use --follow"
	}
	return ""
}

// enqueue adds the queues that need a shovel to the waiting list, those that waited longest first.
func (t *transfer) enqueue() {
	t.waiting = t.waiting[:0]
	for _, k := range t.tasks {
		switch {
		case k.turn != nil:
		case k.depth.refusal != "":
			k.problem = k.depth.refusal
		case k.depth.ready == 0:
			k.problem = ""
		case k.stalls >= maxStalls || k.stalls > 0 && !t.options.Follow:
		case k.turns >= maxTurns && !t.options.Follow:
			k.problem = "messages keep arriving; stop the publishers, or use --follow"
		default:
			if k.problem = t.obstacle(k, k.depth.consumers); k.problem == "" {
				t.waiting = append(t.waiting, k)
			}
		}
		if k.problem != "" && t.options.Follow {
			t.notices.once(k.from.String() + ": " + k.problem)
		}
	}
	slices.SortFunc(t.waiting, func(a, b *task) int {
		return cmp.Or(a.ended.Compare(b.ended), a.from.compare(b.from.queueID))
	})
}

// adopt takes over the shovels of an earlier run. Replacing them would requeue their messages.
func (t *transfer) adopt(ctx context.Context) error {
	if t.adopted {
		return nil
	}
	leftovers, err := t.shovels.statuses(ctx)
	if err != nil {
		return inWarren(err)
	}
	for id, k := range t.tasks {
		status, ok := leftovers[shovelFor(id)]
		if ok { // it has moved messages since they were counted
			k.seen, k.undercounted = 0, true
		}
		if ok && t.obstacle(k, 0) == "" {
			delete(leftovers, status.shovelID)
			t.begin(k, status)
		}
	}
	return t.removeLeftovers(ctx, leftovers)
}

// removeLeftovers removes the shovels of an earlier run that are not taken over.
func (t *transfer) removeLeftovers(ctx context.Context, leftovers map[shovelID]shovelStatus) error {
	for id := range leftovers {
		if !t.from.selects(id.Vhost) {
			continue
		}
		if _, err := t.shovels.remove(ctx, id); err != nil {
			return inWarren(err)
		}
		t.drained = time.Now()
		t.nextScan = t.drained.Add(scanInterval) // lets the source requeue what the shovel held
	}
	t.adopted = true
	return nil
}

// startWaiting begins turns while there is room, and creates their shovels.
func (t *transfer) startWaiting(ctx context.Context) error {
	// The messages that a removed shovel held must be back in their queue before the next one starts.
	for len(t.waiting) > 0 && len(t.active) < t.options.Parallel && time.Since(t.waiting[0].ended) >= quietTime {
		t.begin(t.waiting[0], shovelStatus{})
		t.waiting = t.waiting[1:]
	}
	fresh := slices.DeleteFunc(slices.Clone(t.active), func(k *task) bool { return k.turn.created })
	errs := concurrently(len(fresh), func(i int) error {
		// An interrupted request could create the shovel after its removal.
		return t.shovels.start(context.WithoutCancel(ctx), fresh[i].from)
	})
	var refused []*task
	var outage error
	for i, k := range fresh {
		switch err := errs[i]; {
		case err == nil:
			k.turn.created = true
		case adminapi.Temporary(err):
			outage = inWarren(err)
		default:
			k.problem, refused = "Warren refused the shovel: "+err.Error(), append(refused, k)
		}
	}
	return cmp.Or(t.stop(ctx, refused), outage)
}

// concurrently calls do with the numbers below n at the same time, and returns the results.
func concurrently(n int, do func(i int) error) []error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = do(i) })
	}
	calls.Wait()
	return errs
}

// begin starts a turn, unless the queue has one. status is that of an adopted shovel, or zero.
func (t *transfer) begin(k *task, status shovelStatus) {
	if k.turn != nil {
		return
	}
	t.progress.Left -= k.left()
	status.Node = cmp.Or(status.Node, t.shovels.leader) // which may fail before the shovel is first seen
	k.turn = &turn{polls: k.from.AutoDelete, copies: k.from.isStream(), status: status, depth: k.depth,
		quiet: quietTime << min(k.turns, maxTurns), progressed: time.Now()}
	k.turn.quota = k.left()
	k.turns++
	t.progress.Left += k.left()
	t.active = append(t.active, k)
}

// stop removes the shovels of some tasks. A task whose shovel could not be removed stays active.
func (t *transfer) stop(ctx context.Context, tasks []*task) (err error) {
	final := make([]shovelStatus, len(tasks))
	errs := concurrently(len(tasks), func(i int) (err error) {
		final[i], err = t.shovels.remove(ctx, shovelFor(tasks[i].from.queueID))
		return err
	})
	for i, k := range tasks {
		if errs[i] == nil {
			t.end(k, final[i])
			continue
		}
		k.turn.created = false // it may be gone, and is created again unless it is stopped first
		err = inWarren(errs[i])
	}
	return err
}

// end closes the turn of a shovel that has been removed.
func (t *transfer) end(k *task, final shovelStatus) {
	left := k.left()
	moved := k.turn.count(final)
	k.moved += moved
	t.progress.Moved += moved
	t.progress.Left -= min(moved, left)
	k.undercounted = k.undercounted || k.turn.undercounted
	if k.turn.moved > 0 {
		k.stalls = 0
	}
	if k.problem != "" {
		k.stalls++
	}
	k.depth.ready, k.turn = max(0, left-moved), nil
	k.ended, t.drained = time.Now(), time.Now()
	if k.depth.ready > 0 && !t.options.Follow { // lets the source requeue what the shovel held
		t.nextScan = k.ended.Add(scanInterval)
	}
	t.active = slices.DeleteFunc(t.active, func(other *task) bool { return other == k })
}

func (t *transfer) stopAll(ctx context.Context) error {
	return t.repeat(ctx, func(ctx context.Context) (bool, error) {
		if err := t.stop(ctx, slices.Clone(t.active)); err != nil {
			return false, err
		}
		if t.adopted {
			return true, nil
		}
		leftovers, err := t.shovels.statuses(ctx)
		if err != nil {
			return false, inWarren(err)
		}
		return true, t.removeLeftovers(ctx, leftovers)
	})
}
