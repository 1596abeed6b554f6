package fsm

// The counts in this file describe what this node has applied since it loaded its state. They are
// neither hashed nor part of snapshots, and no command may depend on them.

// exchangeTraffic counts the messages that passed an exchange.
type exchangeTraffic struct {
	in, out uint64
	since   int64 // time of the first message in Unix ms
	reached int   // router.reached just before the router last visited the exchange
}

// countIn counts a message that enters the exchange at time now, in Unix ms.
func (t *exchangeTraffic) countIn(now int64) {
	if t.in == 0 {
		t.since = now
	}
	t.in++
}

// reached returns the number of queues and exchanges that the current message has reached.
func (r *router) reached() int {
	return len(r.queues) + len(r.scheduled) + r.unselected + len(r.exchanges)
}

// countRoute counts the message that was routed last, which goes to the given number of queues.
// These count as the output of the first exchange, whose input the caller counts. The output of each
// later exchange is the queues and exchanges that it added to the route.
func (s *state) countRoute(queues int) {
	path := s.router.exchanges
	path[0].traffic.out += uint64(queues)
	for i, after := len(path)-1, s.router.reached(); i > 0; i-- {
		t := &path[i].traffic
		t.countIn(s.clock)
		t.out += uint64(after - t.reached)
		after = t.reached
	}
}

// countPassage is countRoute for a message that also enters the first exchange now.
func (s *state) countPassage(queues int) {
	s.router.exchanges[0].traffic.countIn(s.clock)
	s.countRoute(queues)
}

// QueueChurn counts the queue declarations that succeeded, and the queues created and deleted.
type QueueChurn struct{ Declared, Created, Deleted uint64 }

func (c QueueChurn) since(before QueueChurn) QueueChurn {
	return QueueChurn{c.Declared - before.Declared, c.Created - before.Created, c.Deleted - before.Deleted}
}

// QueueChurn returns this node's counts since it loaded its state.
func (m *Machine) QueueChurn() QueueChurn {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).churn
}

// ExchangeTraffic counts the messages that entered and left an exchange since this node loaded its
// state.
type ExchangeTraffic struct {
	Number  uint64
	In, Out uint64
	Since   int64 // time of the first incoming message in Unix ms; 0 if there was none
}

func (e *exchange) trafficInfo() ExchangeTraffic {
	return ExchangeTraffic{Number: e.number, In: e.traffic.in, Out: e.traffic.out, Since: e.traffic.since}
}

// ExchangeTraffic returns the counts of an exchange, which are zero if it does not exist.
func (m *Machine) ExchangeTraffic(vhost uint64, name string) ExchangeTraffic {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil && v.exchanges[name] != nil {
		return v.exchanges[name].trafficInfo()
	}
	return ExchangeTraffic{}
}

// QueueTraffic holds the counts of a queue that change with its traffic.
type QueueTraffic struct {
	Number   uint64
	Enqueued uint64 // messages added since the queue was created
	Messages uint64
	Claimed  uint64
	Stream   bool
}

// scanBatch is the number of objects that a scan visits each time it holds the lock.
const scanBatch = 256

// ScanQueues calls visit for each queue of a vhost that has ever had a message. It locks the state
// only for a few queues at a time, and never during visit, so it may miss queues that are created
// meanwhile.
func (m *Machine) ScanQueues(number uint64, visit func(QueueTraffic)) {
	scan(m, number, func(v *vhost) map[string]*queue { return v.queues }, visit,
		func(q *queue) (QueueTraffic, bool) {
			claimed, _ := q.messages.Claimed()
			return QueueTraffic{q.number, q.messages.Last(), q.messages.Len(), claimed, q.stream != nil}, q.messages.Last() > 0
		})
}

// ScanExchanges is like ScanQueues for the exchanges whose counts are not zero.
func (m *Machine) ScanExchanges(number uint64, visit func(ExchangeTraffic)) {
	scan(m, number, func(v *vhost) map[string]*exchange { return v.exchanges }, visit,
		func(e *exchange) (ExchangeTraffic, bool) { return e.trafficInfo(), e.traffic.in+e.traffic.out > 0 })
}

// scan describes the objects of a vhost with the lock held, and visits the descriptions without it.
// A map may be modified between the steps of an iteration, which yields every lasting entry once.
func scan[Key comparable, Object, Row any](m *Machine, number uint64, objects func(*vhost) map[Key]*Object,
	visit func(Row), describe func(*Object) (row Row, wanted bool)) {
	var rows []Row
	flush := func() {
		m.mu.RUnlock()
		for _, row := range rows {
			visit(row)
		}
		rows = rows[:0]
	}
	m.mu.RLock()
	defer flush()
	s, seen := stateOf(m), 0
	if s.vhosts[number] == nil {
		return
	}
	for _, o := range objects(s.vhosts[number]) {
		if row, wanted := describe(o); wanted {
			rows = append(rows, row)
		}
		seen++
		if seen%scanBatch == 0 {
			flush()
			m.mu.RLock()
			if stateOf(m) != s {
				return
			}
		}
	}
}
