package mqtt

import (
	"context"
	"sync"
	"time"
)

const (
	maxTurns    = 16                     // of one vhost on one node
	longestTurn = 250 * time.Millisecond // after this, a stalled connection no longer delays the next
)

// turns limits how many clients connect, subscribe or close at once. Thousands do after a network
// failure, and would otherwise queue ahead of all other work for the CPU, the link and the log. Vhosts
// do not wait for each other. The zero value is ready for concurrent use.
type turns struct {
	mu     sync.Mutex
	vhosts map[string]*vhostTurns
}

type vhostTurns struct {
	taken   chan struct{}
	clients int // that have or await a turn
}

// take waits for a turn or the end of ctx.
func (t *turns) take(ctx context.Context, vhost string) (done func()) {
	taken := t.count(vhost, 1)
	select {
	case taken <- struct{}{}:
	case <-ctx.Done():
		return func() { t.count(vhost, -1) }
	}
	release := func() {
		<-taken
		t.count(vhost, -1)
	}
	timer := time.AfterFunc(longestTurn, release)
	return func() {
		if timer.Stop() {
			release()
		}
	}
}

func (t *turns) count(vhost string, change int) chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.vhosts == nil {
		t.vhosts = map[string]*vhostTurns{}
	}
	v := t.vhosts[vhost]
	if v == nil {
		v = &vhostTurns{taken: make(chan struct{}, maxTurns)}
		t.vhosts[vhost] = v
	}
	v.clients += change
	if v.clients == 0 {
		delete(t.vhosts, vhost)
	}
	return v.taken
}
