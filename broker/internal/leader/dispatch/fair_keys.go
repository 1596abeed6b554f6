package dispatch

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/keyindex"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// fairKeys takes the place of the readers on a queue with a fair-key. It scans the queue once, lists
// each message under its key, and reads it again to deliver it. Nothing is replicated, so a new
// leader scans again. Requeued messages wait in the dispatcher's own reader until their keys are
// read. Guarded by the dispatcher's mu.
type fairKeys struct {
	*keyindex.Rotation
	by      string
	cursor  uint64    // next sequence to scan
	step    int       // messages in its next read; fewer than scanCount after the index was full
	behind  bool      // the scan has not reached the end of the queue
	unacked []fsm.Run // earlier deliveries whose keys are not known yet
	largest int       // body size since the rotation was last empty
	ahead   scatteredReader

	summary    *keyindex.Summary
	summarized time.Time
}

// setFairKey starts, changes or ends the rotation. The caller holds mu.
func (d *Dispatcher) setFairKey(rules fsm.DeliveryRules) {
	if d.fair == nil && rules.FairKey != "" || d.fair != nil && d.fair.by != rules.FairKey {
		d.restartReading(rules.FairKey)
	}
	if d.fair != nil {
		limits := keyindex.Limits{Interval: time.Duration(rules.IntervalPerKey), MaxUnacked: rules.MaxUnackedPerKey}
		d.fair.SetLimits(limits, d.age())
	}
}

// restartReading forgets every message that was read and not delivered, and starts again at the
// front of the queue: with a scan for a fair-key, or with the readers if by is "". The caller holds mu.
func (d *Dispatcher) restartReading(by string) {
	d.dropAllReadAhead()
	d.reader, d.fair = reader{cursor: d.queue.FirstLive}, nil
	if d.levels != nil {
		d.levels = &levelReaders{}
	}
	d.deferred, d.skipped, d.corrupt = nil, skippedExpired{}, skippedCorrupt{}
	d.early.restart()
	d.index.Resize(0)
	unacked := d.unacked.runs(&runSet{})
	if len(unacked) > 0 { // the readers pass them like adopted messages
		d.lastAdopted = unacked[len(unacked)-1].To
	}
	if by != "" {
		d.stopClaiming()
		d.fair = &fairKeys{Rotation: keyindex.NewRotation(), by: by, cursor: d.queue.FirstLive, step: scanCount,
			behind: true, unacked: unacked}
	}
}

// scanKeys does one bounded step of reading keys, and returns the number of messages that it read.
// It sets d.unfinished if another step should follow at once. The caller holds mu.
func (d *Dispatcher) scanKeys() (n int) {
	f := d.fair
	if d.frozen > 0 || d.backingOff() {
		return 0
	}
	d.refreshTTLs()
	d.retryCorrupt()
	d.releaseDeferred()
	f.Advance(d.age())
	d.pruneIndex()
	if f.Len() == 0 {
		f.largest = 0
	}
	for ; len(f.unacked)+len(d.requeued) > 0; n++ {
		if d.unfinished = n >= ReadAheadCount; d.unfinished || !d.readKnownKeys() {
			return n
		}
	}
	f.behind = d.env.Machine.HasMessageFrom(d.queue.Number, f.cursor)
	if !d.index.Resize(f.Bytes()) {
		f.Pack()
	}
	if !d.index.Resize(f.Bytes()) || !f.behind {
		return n
	}
	keys, next, ok := d.readKeys(f.cursor, f.step)
	if !ok || len(keys) > 0 && d.env.superseded() { // marks do not cover a later leader's messages
		return n
	}
	now := d.age()
	f.step = min(2*f.step, scanCount)
	for i, k := range keys {
		if !d.index.Resize(f.Bytes()) {
			next, f.step = k.Sequence, i+1
			break
		}
		n++
		if !d.unacked.has(k.Sequence) {
			f.add(k, now)
		}
	}
	f.cursor = max(f.cursor, next)
	f.behind = d.env.Machine.HasMessageFrom(d.queue.Number, f.cursor)
	d.unfinished = f.behind && !d.index.IsFull()
	return n
}

func (f *fairKeys) add(k fsm.MessageKey, now time.Duration) {
	f.Add(k.Key, k.Text, k.Sequence, k.Priority, now)
	f.largest = max(f.largest, k.Size)
}

// readKnownKeys reads the keys of some earlier deliveries, or else of one requeued message. It returns
// false after a read error. The caller holds mu.
func (d *Dispatcher) readKnownKeys() bool {
	f := d.fair
	if len(f.unacked) == 0 {
		sequence := d.requeued[0]
		keys, _, ok := d.readKeys(sequence, 1)
		if ok {
			bySequence.Pop(&d.requeued)
		}
		if len(keys) > 0 && keys[0].Sequence == sequence {
			f.add(keys[0], d.age())
		}
		return ok
	}
	run := &f.unacked[0]
	keys, next, ok := d.readKeys(run.From, int(min(run.To-run.From+1, knownKeysCount)))
	for _, k := range keys {
		if d.unacked.has(k.Sequence) {
			f.AddUnacked(k.Key, k.Text, k.Sequence, d.age())
		}
	}
	if ok && (next <= run.From || next > run.To) {
		f.unacked = f.unacked[1:]
	} else if ok {
		run.From = next
	}
	return ok
}

// readKeys is Machine.ReadKeys with the rules of skipCorrupt. ok is false after an error. The caller
// holds mu.
func (d *Dispatcher) readKeys(from uint64, count int) (keys []fsm.MessageKey, next uint64, ok bool) {
	keys, next, err := d.env.Machine.ReadKeys(d.queue.Number, from, count, ReadAheadBytes, d.fair.by)
	if corrupt := d.env.Unrepairable.Skippable(err); corrupt != nil {
		for _, sequence := range slices.DeleteFunc(slices.Clone(corrupt.Sequences), d.unacked.has) {
			d.corrupt.add(sequence)
		}
	} else if err != nil {
		d.readFailed(err)
		return nil, from, false
	}
	return keys, next, true
}

// takeFair takes the message whose turn it is. ok is false if there is none now. The caller holds mu.
func (d *Dispatcher) takeFair() (m fsm.Message, ok bool) {
	f := d.fair
	for skipped := 0; len(f.unacked)+len(d.requeued) == 0 && skipped < scanCount; skipped++ {
		sequence := f.Next()
		if sequence == 0 {
			d.atEnd = !d.unfinished
			return m, false
		}
		if d.unacked.has(sequence) || skipped > 0 && d.isGone(sequence) {
			f.Skip(d.age())
			continue
		}
		m, live, err := d.readTurn(sequence)
		var early, wait bool
		if live && err == nil {
			early, wait = d.passIfEarly(&m)
		}
		switch {
		case err != nil:
			d.readFailed(err)
			return m, false
		case wait:
			return m, false
		case !live || early || d.skipIfUntimely(&m):
			f.ahead.remove(sequence)
			f.Skip(d.age())
		case d.mustWaitForMark(&m, false):
			return m, false
		default:
			f.ahead.remove(sequence)
			f.Deliver(d.age())
			return m, true
		}
	}
	d.unfinished = true
	return m, false
}

// nextFairSize is nextSize for a queue with a fair-key. The caller holds mu.
func (d *Dispatcher) nextFairSize() int {
	sequence := d.fair.Next()
	if sequence == 0 {
		return 0
	}
	if d.fair.largest <= connio.LargeBody {
		return min(d.lastSize, connio.LargeBody)
	}
	return d.env.Machine.NextKeptSize(d.queue.Number, sequence)
}

// nextFairDeliveries is nextDeliveries for a queue with a fair-key. The caller holds mu.
func (d *Dispatcher) nextFairDeliveries(n int, due uint64, busy bool) runList {
	f := d.fair
	next, full := f.Predict(n, busy, d.age(), d.lead())
	// Any message that the scan finds next may have a new key.
	unscanned := n - len(next)
	if busy && !full {
		unscanned = n
	}
	if d.index.IsFull() {
		unscanned = 0
	}
	runs, found, last := d.env.Machine.Upcoming(d.queue.Number, func(uint8) uint64 { return f.cursor }, unscanned)
	if found < unscanned {
		runs = append(runs, fsm.Run{From: last + 1, To: last + uint64(unscanned-found)})
	}
	if due != 0 {
		next = append(next, due)
	}
	return newRunList(append(runs, ToRuns(next)...))
}

// untilNextKey returns when the interval of a key with waiting messages ends, or 0. The caller holds mu.
func (d *Dispatcher) untilNextKey() time.Duration {
	if d.fair == nil || d.frozen > 0 {
		return 0
	}
	if at, ok := d.fair.NextInterval(); ok {
		return max(at-d.age(), minRateWait)
	}
	return 0
}

// Keys describes the queue's fair keys, or returns nil without a fair-key. It has the scan continue
// even without consumers, and visits a large rotation at most once per pruneInterval. The result is
// immutable.
func (d *Dispatcher) Keys() *keyindex.Summary {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.fair
	if f == nil {
		return nil
	}
	if !d.running.Load() {
		d.scanKeys()
		d.continueScan()
	}
	d.pruneIndex()
	if f.summary == nil || f.summary.Keys <= scanCount || time.Since(f.summarized) >= pruneInterval {
		f.summary, f.summarized = f.Summarize(), time.Now()
		f.summary.Unscanned = d.unlisted()
	}
	return f.summary
}

// listed returns the number of messages in the lists of a queue with a fair-key or groups. The caller
// holds mu.
func (d *Dispatcher) listed() int {
	if d.fair != nil {
		return d.fair.Len()
	}
	return d.groups.aside
}

// unlisted estimates how many of the queue's other messages are waiting. The caller holds mu.
func (d *Dispatcher) unlisted() uint64 {
	if d.fair != nil && !d.fair.behind {
		return 0
	}
	messages := d.env.Machine.Occupancy(d.queue.Number).Messages
	return messages - min(messages, uint64(d.listed()+d.unacked.n+len(d.deferred)))
}

// continueScan starts the delivery loop if the scan needs it. The caller holds mu.
func (d *Dispatcher) continueScan() {
	if d.fair != nil && d.unfinished && !d.running.Load() && !d.closed {
		d.running.Store(true)
		d.Wake()
	}
}

// pruneIndex drops purged, deleted and expired messages from the lists, at most once per pruneInterval.
// It visits all messages only if they are few or a sixteenth is gone, and otherwise the first of each
// list. The caller holds mu.
func (d *Dispatcher) pruneIndex() {
	if time.Since(d.lastPruned) < pruneInterval {
		return
	}
	d.lastPruned = time.Now()
	q, _ := d.env.Machine.QueueByNumber(d.queue.Number)
	listed := d.listed()
	excess := listed + d.unacked.n - int(q.Messages)
	if listed == 0 || excess <= 0 && !d.index.IsFull() {
		return
	}
	gone := func(sequence uint64) bool { return sequence < q.FirstLive || d.isGone(sequence) }
	prune := func(l *keyindex.List) { l.Prune(gone) }
	if excess > 0 && listed/16 <= max(excess, scanCount) {
		prune = func(l *keyindex.List) { l.PruneAll(gone) }
	}
	if d.fair != nil {
		d.fair.Prune(prune, d.age())
		return
	}
	for _, g := range d.groups.named { // a message without a group key never waits for a particular consumer
		d.groups.changeAside(g, prune)
	}
}

// releaseIndex returns the memory of removed messages and ended intervals to the other queues. The
// caller holds mu.
func (d *Dispatcher) releaseIndex() {
	switch {
	case d.closed:
	case d.fair != nil:
		d.fair.Advance(d.age())
		d.pruneIndex()
		d.index.Resize(d.fair.Bytes())
	case d.groups != nil:
		d.pruneIndex()
		d.index.Resize(d.groups.bytes)
	}
}
