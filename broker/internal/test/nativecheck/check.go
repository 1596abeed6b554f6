package nativecheck

import (
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// heartbeatTimeout bounds the time between the client's and the leader's giving up a connection.
const heartbeatTimeout = 3 * client.DefaultHeartbeat

// maxDescribed is how many of the latest outages of all workers a violation describes.
const maxDescribed = 6

// Result holds the figures of a run. Violations are in the history.
type Result struct {
	Published int `json:"published"`
	Delivered int `json:"delivered"`
	// Resumed counts the reconnections after a leader change in which a subscriber lost nothing.
	Resumed int           `json:"resumed"`
	Losses  map[Cause]int `json:"losses"` // justified calls of the loss handler
}

// checker judges a ledger that no longer changes.
type checker struct {
	*ledger
	history  *history.History
	timeline *Timeline
	result   Result
	counted  map[*loss][]*receipt // deliveries that were repeated on account of each loss
}

func check(l *ledger, h *history.History, t *Timeline) Result {
	t.Troubles = slices.Concat(t.Troubles, l.freezes)
	c := &checker{l, h, t, Result{Published: len(l.published), Delivered: len(l.receipts), Losses: map[Cause]int{}},
		map[*loss][]*receipt{}}
	for _, s := range l.sessions {
		c.checkLosses(s)
		if s.subscribes() {
			c.checkSequence(s)
		}
	}
	type copyOf struct {
		queue   string
		message int
	}
	copies := map[copyOf][]*receipt{}
	for _, r := range l.receipts {
		of := copyOf{r.session.queue, r.message}
		copies[of] = append(copies[of], r)
	}
	for _, r := range l.receipts {
		all := copies[copyOf{r.session.queue, r.message}]
		c.checkSettlement(r)
		c.checkRepeat(r, all)
		c.checkAttempt(r, all)
	}
	for message := range l.published {
		if !l.done[message] {
			h.Violation("LOST: no native worker acknowledged message %d (deliveries: %d)", message,
				len(copies[copyOf{jobQueue, message}]))
		}
	}
	c.checkResumed()
	return c.result
}

// excused reports whether an outage may have lost deliveries.
func (c *checker) excused(o *outage) bool { return c.timeline.cause(o, deliveryWait) != noCause }

func (c *checker) checkLosses(s *session) {
	for _, l := range s.losses {
		cause, wait, outages := noCause, deliveryWait, []*outage(nil)
		if len(l.Queues) > 0 {
			wait = queueWait
		}
		if l.outage != nil {
			cause, outages = c.timeline.cause(l.outage, wait), []*outage{l.outage}
		}
		if cause != noCause {
			c.result.Losses[cause]++
			continue
		}
		c.history.Violation("UNJUSTIFIED LOSS: %s lost queues %v and %d deliveries at %s (%s); %s",
			s.name, l.Queues, l.Deliveries, c.timeline.format(l.at), l.Reason, c.timeline.describe(outages))
	}
}

// checkSequence checks the order in which a subscriber first received each message.
func (c *checker) checkSequence(s *session) {
	next, seen := 0, map[int]bool{}
	for _, r := range c.receipts {
		if r.session != s || seen[r.message] {
			continue
		}
		if seen[r.message] = true; r.message < next {
			c.history.Violation("REORDERED: %s received message %d after %d", s.name, r.message, next-1)
			continue
		}
		if r.message > next && !slices.ContainsFunc(s.losses, func(l *loss) bool {
			return slices.Contains(l.Queues, s.queue) && l.outage != nil &&
				l.outage.overlaps(c.published[r.message-1], r.received)
		}) {
			c.history.Violation("LOST: %s did not receive messages %d to %d by %s, and no Loss names its queue",
				s.name, next, r.message-1, c.timeline.format(r.received))
		}
		next = r.message + 1
	}
}

func (c *checker) checkSettlement(r *receipt) {
	if r.err == nil {
		return
	}
	outages, unknown := r.session.outagesDuring(r.received, r.settled), errors.Is(r.err, client.ErrOutcomeUnknown)
	if (unknown || errors.Is(r.err, client.ErrStaleDelivery)) && slices.ContainsFunc(outages, c.excused) ||
		unknown && slices.ContainsFunc(outages, c.timeline.leaderless) {
		return
	}
	c.history.Violation("UNJUSTIFIED ERROR: %s could not settle message %d at %s: %v; %s",
		r.session.name, r.message, c.timeline.format(r.settled), r.err, c.timeline.describe(outages))
}

// checkRepeat compares a receipt with the earlier ones of its message. Either of two may be the
// lost one, because an application can take a delivery from its buffer while it is disconnected.
func (c *checker) checkRepeat(r *receipt, all []*receipt) {
	for _, earlier := range all[:slices.Index(all, r)] {
		if earlier.requeued && !earlier.settling.After(r.received) || c.wasLost(earlier) || c.wasLost(r) {
			continue
		}
		c.history.Violation("DUPLICATE: %s received message %d at %s while %s held or had acknowledged it "+
			"(received at %s, settled at %s with error %v), and no Loss counts it",
			r.session.name, r.message, c.timeline.format(r.received), earlier.session.name,
			c.timeline.format(earlier.received), c.timeline.format(earlier.settled), earlier.err)
	}
}

// wasLost reports whether a Loss accounts for a delivery. It covers no more than it has counted.
func (c *checker) wasLost(r *receipt) bool {
	if r.requeued { // the requeue of a lost delivery can succeed, and no Loss counts it then
		end := r.settled
		if r.interrupted { // the client may notice only afterwards that its connection is silent
			end = end.Add(heartbeatTimeout)
		}
		return slices.ContainsFunc(r.session.outagesDuring(r.received, end), c.excused)
	}
	return r.loss != nil || r.err != nil && c.assignLoss(r, map[*loss]bool{})
}

// assignLoss counts a delivery towards a Loss that has not been tried. A delivery can overlap two
// outages, so it may have to move another one to a different Loss.
func (c *checker) assignLoss(r *receipt, tried map[*loss]bool) bool {
	for _, l := range r.session.losses {
		if tried[l] || l.outage == nil || !l.outage.overlaps(r.received, r.settled) {
			continue
		}
		tried[l] = true
		if len(c.counted[l]) < l.Deliveries {
			c.counted[l] = append(c.counted[l], r)
		} else if i := slices.IndexFunc(c.counted[l], func(other *receipt) bool { return c.assignLoss(other, tried) }); i >= 0 {
			c.counted[l][i] = r
		} else {
			continue
		}
		r.loss = l
		return true
	}
	return false
}

// checkAttempt bounds Delivery.Attempt. Only the application's own requeue uses an attempt, or what
// looks like a worker's crash, which also fails the worker's buffered messages.
func (c *checker) checkAttempt(r *receipt, all []*receipt) {
	failures, interrupted := 0, 0
	for _, earlier := range all[:slices.Index(all, r)] {
		if earlier.interrupted {
			interrupted++
		} else if earlier.requeued {
			failures++
		}
	}
	if r.attempt <= 1+failures {
		return
	}
	var outages []*outage
	since, until := c.published[r.message].Add(-heartbeatTimeout), r.received.Add(heartbeatTimeout)
	for _, s := range c.sessions {
		for _, o := range s.outages {
			if s.queue == r.session.queue && (Period{o.Start, c.timeline.noticed(o)}).overlaps(since, until) {
				outages = append(outages, o)
			}
		}
	}
	for _, o := range outages {
		if c.timeline.mayUseAttempts(o) {
			failures++
		}
	}
	if r.attempt > 1+failures {
		published := c.published[r.message]
		outages = slices.DeleteFunc(outages, func(o *outage) bool { return !o.overlaps(published, r.received) })
		slices.SortFunc(outages, func(a, b *outage) int { return a.Start.Compare(b.Start) })
		outages = outages[max(len(outages)-maxDescribed, 0):]
		c.history.Violation("ATTEMPT: %s received message %d at %s as attempt %d, want at most %d (interrupted handlers: %d); %s",
			r.session.name, r.message, c.timeline.format(r.received), r.attempt, 1+failures, interrupted,
			c.timeline.describe(outages))
	}
}

// checkResumed keeps a run from passing because the checker saw no reconnection.
func (c *checker) checkResumed() {
	changed, excused := false, false
	for _, s := range c.sessions {
		if !s.subscribes() || len(c.published) == 0 {
			continue
		}
		changed = changed || c.timeline.leaderChanged(c.published[0], c.published[len(c.published)-1])
		for _, o := range s.outages {
			if slices.ContainsFunc(s.losses, func(l *loss) bool { return l.outage == o }) {
				excused = excused || c.excused(o)
			} else if !o.closing && c.timeline.leaderChanged(o.since, o.End) {
				c.result.Resumed++
			}
		}
	}
	if changed && !excused && c.result.Resumed == 0 {
		c.history.Violation("NOT RESUMED: the leader changed, but no native subscriber resumed its session")
	}
}
