package shovel

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/connio"
)

// stallTimeout is how long a destination may make no progress with a stored body, while other
// messages wait for the memory.
const stallTimeout = 10 * time.Second

var errStalled = errors.New("the destination does not take a message whose memory others wait for")

// storedBodies lends memory to the bodies that a shovel has left in its local source. It lasts for one
// attempt to send, so that a destination that is full or down holds none.
type storedBodies struct {
	large    broker.BodyPool // shared with the deliveries to clients
	small    broker.BodyPool // for bodies up to connio.LargeBody
	vhost    uint64
	incoming reserveFunc
}

// reserve waits for memory. The shovels of a vhost share one place in line, so vhosts take turns.
func (b storedBodies) reserve(ctx context.Context, size int64, p *progress) (broker.BodyPool, error) {
	pool := b.small
	if size > connio.LargeBody {
		pool = b.large
	}
	defer p.starved.Store(false)
	for began := time.Now(); !pool.TryAcquire(b.vhost, size); {
		p.starved.Store(time.Since(began) >= stallTimeout)
		if err := sleep(ctx, connio.ReserveRetry); err != nil {
			return nil, err
		}
	}
	return pool, nil
}

// sendStored is destination.send for a message whose body is stored. It fails with errStartOver if the
// source no longer has the message.
func (o *outlet) sendStored(l lifetime, m *message) error {
	size, uploads := int64(m.bodySize), o.current.vhost() != 0
	if uploads && size > connio.MediumBody {
		size *= 2 // it passes so quickly that the previous body is not collected yet
	}
	pool, err := o.bodies.reserve(l.running, size, o.status.progress)
	if err != nil {
		return err
	}
	released := make(chan struct{})
	var watching sync.WaitGroup
	defer watching.Wait()
	m.unreserve = sync.OnceFunc(func() {
		m.body = nil
		pool.Release(size)
		close(released)
	})
	defer m.unreserve()
	if uploads { // the upload copies the body, so the previous copy must be on disk
		o.bodies.incoming(l.running, int(size))()
	}
	var found bool
	if m.body, found, err = m.stored(); err != nil {
		return fmt.Errorf("read the message from the source: %w", err)
	} else if !found {
		return errStartOver
	}
	ctx, abort := context.WithCancelCause(l.draining)
	defer abort(nil)
	to := o.current
	watching.Go(func() {
		for {
			select {
			case <-released:
				return
			case <-time.After(stallTimeout):
			}
			if to.stalled() && pool.Contended(size) {
				abort(errStalled)
			}
		}
	})
	if err = to.send(ctx, []*message{m}); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
