package connio

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/waits"
)

const (
	// partialUnit is the granularity of Partials, and what every connection may hold regardless.
	partialUnit = 64 << 10
	// partialTimeout is how long a client may take to send one unit while others wait.
	partialTimeout = 10 * time.Second
	// waiterBytes is what a connection may have allocated by the time it has to wait.
	waiterBytes = 256 << 10
)

// Partials limits the memory of each vhost's incomplete messages on a node, so that they do not raise
// the alarm for all vhosts. It also stops them while as many complete ones wait, which could otherwise
// sustain the alarm that they wait for. Safe for concurrent use.
type Partials struct {
	Limit uint64 // bytes per vhost; 0 for none
	// IsShared reports whether there are several vhosts. Limit then also bounds the connections that wait.
	IsShared func() bool

	mu     sync.Mutex
	vhosts map[string]*vhostPartials
}

type vhostPartials struct {
	units, waiting int
	accounts       map[*Partial]struct{} // those with units
	exempt         *Partial              // may exceed the limit, so that some message is always completed
	line           chan struct{}         // capacity 1; held by the first of the accounts that wait
	released       chan struct{}         // capacity 1
}

// Partial is one connection's account, which only its reader may use. nil has no limit.
type Partial struct {
	all    *Partials
	vhost  string
	queued *vhostBytes // of waiting requests
	out    *Outgoing   // see SetWaits
	evict  func()

	// The reader writes these fields with all.mu held.
	units   int
	changed time.Time     // when units last did
	reading time.Time     // the start of the read in progress, or zero
	spent   time.Duration // in earlier reads since the change
}

// NewPartial returns an empty account for the connection of w and out. evict closes that, and must
// not block.
func NewPartial(w *Waiting, out *Outgoing, vhost string, evict func()) *Partial {
	if w.budget == nil || w.budget.Partials.Limit == 0 {
		return nil
	}
	w.join(vhost)
	return &Partial{all: &w.budget.Partials, vhost: vhost, queued: &w.budget.queued, out: out, evict: evict}
}

// SetWaits names the account in which the Partial of out's connection records its waits.
func SetWaits(out *Outgoing, a *waits.Account) {
	if out != nil {
		out.waits.Store(a)
	}
}

// BeginRead records the bytes that the connection holds. If they have grown, it waits until the vhost
// has room or ctx ends. The last call must pass 0.
func (a *Partial) BeginRead(ctx context.Context, bytes int) {
	if a == nil || a.units == 0 && bytes < partialUnit {
		return
	}
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	if change := bytes/partialUnit - a.units; change != 0 {
		if v := a.add(change); change > 0 && a.mustWait(v) {
			v.waiting++
			tooMany := uint64(v.waiting)*waiterBytes > a.all.Limit
			a.all.mu.Unlock()
			if tooMany && a.all.IsShared() {
				a.evict()
			} else {
				a.wait(ctx, v)
			}
			a.all.mu.Lock()
			v.waiting--
		}
	}
	a.reading = time.Now()
}

// HasRoom reports whether the connection may allocate memory for bytes that have not arrived.
func (a *Partial) HasRoom() bool {
	if a == nil {
		return true
	}
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	v := a.all.vhosts[a.vhost]
	return v == nil || uint64(v.units)*partialUnit < a.all.Limit/2
}

// EndRead stops the client's time, which does not run while the node is busy with its requests.
func (a *Partial) EndRead() {
	if a != nil && a.units > 0 && !a.reading.IsZero() {
		a.all.mu.Lock()
		a.spent, a.reading = a.spent+time.Since(a.reading), time.Time{}
		a.all.mu.Unlock()
	}
}

func (a *Partial) add(change int) *vhostPartials {
	p := a.all
	if p.vhosts == nil {
		p.vhosts = map[string]*vhostPartials{}
	}
	v := p.vhosts[a.vhost]
	if v == nil {
		v = &vhostPartials{accounts: map[*Partial]struct{}{}, line: make(chan struct{}, 1), released: make(chan struct{}, 1)}
		p.vhosts[a.vhost] = v
	}
	a.units, a.changed, a.spent, a.reading = a.units+change, time.Now(), 0, time.Time{}
	if v.accounts[a] = struct{}{}; a.units == 0 {
		delete(v.accounts, a)
	}
	v.units += change
	if v.units == 0 {
		delete(p.vhosts, a.vhost)
	}
	if change < 0 {
		if v.exempt == a {
			v.exempt = nil
		}
		select {
		case v.released <- struct{}{}:
		default:
		}
	}
	return v
}

func (a *Partial) mustWait(v *vhostPartials) bool {
	return a.all.isFull(v) && v.exempt != a || uint64(a.queued.of(a.vhost)) > a.all.Limit
}

func (p *Partials) isFull(v *vhostPartials) bool { return uint64(v.units)*partialUnit > p.Limit }

func (a *Partial) wait(ctx context.Context, v *vhostPartials) {
	account := a.out.waits.Load()
	account.Begin(waits.IncompleteMessages)
	defer account.End(waits.IncompleteMessages)
	select {
	case v.line <- struct{}{}:
		defer func() { <-v.line }()
	case <-ctx.Done():
		return
	}
	tick := time.NewTicker(ReserveRetry)
	defer tick.Stop()
	for !a.admit(v) && ctx.Err() == nil {
		select {
		case <-tick.C:
			a.all.evictStalled(v)
		case <-v.released:
		case <-ctx.Done():
		}
	}
}

func (a *Partial) admit(v *vhostPartials) bool {
	a.all.mu.Lock()
	defer a.all.mu.Unlock()
	if a.all.isFull(v) && (v.exempt == nil || time.Since(v.exempt.changed) > partialTimeout) {
		v.exempt, a.changed = a, time.Now()
	}
	return !a.mustWait(v)
}

func (p *Partials) evictStalled(v *vhostPartials) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for a := range v.accounts {
		if p.isFull(v) && !a.reading.IsZero() && a.spent+time.Since(a.reading) >= partialTimeout {
			a.evict()
		}
	}
}
