package management

import (
	"context"
	"hash/crc32"
	"runtime"
)

// longList is the number of rows from which building a list takes turns.
const longList = 256

// listTurns keeps a user's long lists to a quarter of the CPUs, or one, because all clients wait
// while every CPU builds a list. Users whose names have the same hash share a semaphore.
type listTurns [64]chan struct{}

func newListTurns() (t listTurns) {
	for i := range t {
		t[i] = make(chan struct{}, max(runtime.GOMAXPROCS(0)/4, 1))
	}
	return t
}

func (t *listTurns) of(user string) listTurn {
	return listTurn{semaphore: t[crc32.ChecksumIEEE([]byte(user))%uint32(len(t))]}
}

// listTurn is one request's claim on a CPU. The methods of the zero value do nothing.
type listTurn struct {
	semaphore chan struct{}
	held      bool
}

func (t *listTurn) take(ctx context.Context) error {
	if t.semaphore != nil && !t.held {
		select {
		case t.semaphore <- struct{}{}:
			t.held = true
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// release must precede each write to the client, who may not read.
func (t *listTurn) release() {
	if t.held {
		<-t.semaphore
		t.held = false
	}
}
