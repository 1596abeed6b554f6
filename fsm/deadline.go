package fsm

// Deadlines holds the times, in Unix ms, at which a queue next needs a command from the leader. A
// time is 0 if there is none. It may be in the past, and earlier than necessary, but never later.
type Deadlines struct {
	Queue   uint64 // queue number
	Vhost   uint64 // vhost number
	Expiry  int64  // a message expires
	Unused  int64  // the x-expires period ends
	Release int64  // a delayed message is due; only for a delay queue
	// UnusedSince is the start of the x-expires period, for DeleteUnused.
	UnusedSince int64
	// MQTT is when a will, session or retained message of the vhost is due. Queue is then 0.
	MQTT int64
}

// deadlines returns the deadlines of q and whether it has any.
func (q *queue) deadlines() (d Deadlines, ok bool) {
	d.Queue, d.Vhost = q.number, q.vhost.number
	if q.isDelayQueue() {
		if !q.waitsForTarget() {
			d.Release = q.messages.NextDue()
		}
		return d, d.Release != 0
	}
	if q.timed {
		d.Expiry = q.messages.NextExpiry()
	}
	if q.rules.Expires > 0 && q.isUnused() {
		d.Unused, d.UnusedSince = q.unusedDeadline(), q.unusedSince
	}
	return d, d.Expiry != 0 || d.Unused != 0
}

// isUnused reports whether the queue's x-expires period is running.
func (q *queue) isUnused() bool { return !q.inUse && !q.paused && q.scheduled == nil }

// unusedDeadline returns when x-expires deletes a queue that stays unused.
func (q *queue) unusedDeadline() int64 { return max(q.unusedSince+q.rules.Expires, q.hold.End()) }

// reportDeadlines adds the deadlines of a modified queue to the entry's effects, and updates the
// indexes that the leader's background tasks read.
func (s *state) reportDeadlines(q *queue) {
	d, ok := q.deadlines()
	if ok {
		s.entry.deadlines = append(s.entry.deadlines, d)
	}
	if q.isDelayQueue() {
		q.vhost.delayOrder.set(q, d.Release)
	} else if q.autoDelete {
		s.indexAbandoned(q)
	}
	if q.deferral != nil {
		s.reportDeadlines(q.deferral)
	}
	if q.rules.Refuses() { // its capacity may have changed
		for _, part := range q.scheduled.all() {
			s.reportDeadlines(part)
		}
	}
}

// Deadlines returns the deadlines of a queue. All are 0 if the queue does not exist.
func (m *Machine) Deadlines(queue uint64) (d Deadlines) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		d, _ = q.deadlines()
	}
	return d
}

// AllDeadlines lists the queues and vhosts that have a deadline, in no order. It visits every queue;
// Applied.Deadlines reports later changes.
func (m *Machine) AllDeadlines() (list []Deadlines) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, q := range stateOf(m).queues {
		if d, ok := q.deadlines(); ok {
			list = append(list, d)
		}
	}
	for number := range stateOf(m).vhosts {
		if due := stateOf(m).mqttDue(number); due != 0 {
			list = append(list, Deadlines{Vhost: number, MQTT: due})
		}
	}
	return list
}

// ExpiryAfter is like Deadlines.Expiry, but ignores the messages that have expired at time now.
// Those stay in the queue while they are unacknowledged, and its cost is linear in their number.
func (m *Machine) ExpiryAfter(queue uint64, now int64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		return q.messages.NextExpiryAfter(now)
	}
	return 0
}
