package traffic

import (
	"sync"
	"sync/atomic"
)

// Meter counts the traffic of one object. The zero value is ready to use. Safe for concurrent use.
type Meter struct {
	counts [metered]atomic.Int64
	heir   atomic.Pointer[Account] // receives all counts once the meter is closed
	second *Account                // see Account.OpenAlsoIn; guarded by the first account's mu
}

// Add adds n to one of the metrics up to Writes.
func (m *Meter) Add(metric Metric, n int) {
	m.counts[metric].Add(int64(n))
	if a := m.heir.Load(); a != nil {
		a.Close(m)
	}
}

// CountDelivery counts a message that was pushed to a consumer.
func (m *Meter) CountDelivery(autoAck, redelivered bool) {
	m.countTaken(Deliver, DeliverNoAck, autoAck, redelivered)
}

// CountGet counts a message that a get returned.
func (m *Meter) CountGet(autoAck, redelivered bool) {
	m.countTaken(Get, GetNoAck, autoAck, redelivered)
}

func (m *Meter) countTaken(manual, automatic Metric, autoAck, redelivered bool) {
	if autoAck {
		m.Add(automatic, 1)
	} else {
		m.Add(manual, 1)
	}
	if redelivered {
		m.Add(Redeliver, 1)
	}
}

// Values returns the current counts. They are zero once the meter is closed.
func (m *Meter) Values() (v Values) {
	for i := range m.counts {
		v[i] = m.counts[i].Load()
	}
	return v
}

// Take returns the current counts and resets them. An Account that holds the meter loses them.
func (m *Meter) Take() (v Values) {
	for i := range m.counts {
		v[i] = m.counts[i].Swap(0)
	}
	return v
}

// Closed reports whether an Account has closed the meter, or has begun to.
func (m *Meter) Closed() bool { return m.heir.Load() != nil }

// Account sums the counts of a changing set of meters, so that the sum never decreases. The zero
// value is empty. Safe for concurrent use.
type Account struct {
	mu     sync.Mutex
	open   map[*Meter]struct{}
	closed Values // the counts of the closed meters
}

// Open adds a meter to the account, including what it has counted so far.
func (a *Account) Open(m *Meter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.open == nil {
		a.open = map[*Meter]struct{}{}
	}
	a.open[m] = struct{}{}
}

// OpenAlsoIn adds a meter to two accounts; closing it in a closes it in both. Meters must not be
// opened or closed in second directly.
func (a *Account) OpenAlsoIn(second *Account, m *Meter) {
	second.Open(m)
	a.Open(m)
	a.mu.Lock()
	defer a.mu.Unlock()
	m.second = second
}

// Close moves a meter's counts to the account and forgets the meter. What the meter counts later,
// such as the result of a publish that was in flight, goes to the account too.
func (a *Account) Close(m *Meter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if m.second != nil {
		m.second.mu.Lock()
		defer m.second.mu.Unlock()
	}
	m.heir.Store(a)
	counts := m.Take()
	a.retire(m, &counts)
	if m.second != nil {
		m.second.retire(m, &counts)
	}
}

// retire replaces a meter by its counts. The caller holds mu.
func (a *Account) retire(m *Meter, counts *Values) {
	delete(a.open, m)
	a.closed.Add(counts)
}

// Values returns the sum over all meters that were ever added. Its cost is proportional to the
// number of open ones.
func (a *Account) Values() Values {
	a.mu.Lock()
	defer a.mu.Unlock()
	sum := a.closed
	for m := range a.open {
		for i := range m.counts {
			sum[i] += m.counts[i].Load()
		}
	}
	return sum
}
