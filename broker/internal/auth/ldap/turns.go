package ldap

import (
	"context"
	"sync"
)

// maxPerName limits the concurrent lookups of one name, so that an account whose binds hang cannot
// occupy a pool.
const maxPerName = 4

// turns enforces maxPerName. It holds only the names of logins in progress.
type turns struct {
	mu    sync.Mutex
	names map[string]*turn // guarded by mu
}

type turn struct {
	running chan struct{} // has an item for each lookup; never closed
	logins  int           // running or waiting; guarded by turns.mu
}

// await waits for a turn, which the caller ends with done.
func (t *turns) await(ctx context.Context, name string) (done func(), err error) {
	if !acquire(ctx, t.count(name, 1)) {
		t.count(name, -1)
		return nil, errBusy
	}
	return func() { <-t.count(name, -1) }, nil
}

func (t *turns) count(name string, change int) (running chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.names[name]
	if n == nil {
		n = &turn{running: make(chan struct{}, maxPerName)}
		t.names[name] = n
	}
	if n.logins += change; n.logins == 0 {
		delete(t.names, name)
	}
	return n.running
}
