package shovel

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// stallTimeout is how long a destination may make no progress with a stored body, while other
// messages wait for the memory.
const stallTimeout = 10 * time.Second

var errStalled = errors.New("the destination does not take a message whose memory others wait for")

// storedBodies lends memory to the bodies that a shovel has left in its local source or the spool.
// It lasts for one attempt to send, so that a destination that is full or down holds none.
type storedBodies struct {
	large    broker.BodyPool // shared with the deliveries to clients
	small    broker.BodyPool // for bodies up to connio.LargeBody
	vhost    fsm.VhostInfo
	incoming reserveFunc
}

func (b storedBodies) poolFor(size int64) broker.BodyPool {
	if size > connio.LargeBody {
		return b.large
	}
	return b.small
}

// reserve waits for memory. The shovels of a vhost share one place in line, so vhosts take turns.
func (b storedBodies) reserve(ctx context.Context, size int64, p *progress, evict func(string)) (func(), error) {
	defer p.starved.Store(false)
	for began := time.Now(); ; {
		if release, ok := b.poolFor(size).TryLend(b.vhost.Number, b.vhost.Name, size, evict); ok {
			return release, nil
		}
		p.starved.Store(time.Since(began) >= stallTimeout)
		if err := sleep(ctx, connio.ReserveRetry); err != nil {
			return nil, err
		}
	}
}

// sendStored is destination.send for a message whose body is stored. It fails with errStartOver if the
// source no longer has the message.
func (o *outlet) sendStored(l lifetime, m *message) error {
	size, uploads := int64(m.bodySize), o.current.vhost() != 0
	if uploads && size > connio.MediumBody {
		size *= 2 // it passes so quickly that the previous body is not collected yet
	}
	ctx, abort := context.WithCancelCause(l.draining)
	defer abort(nil)
	var evict func(string)
	if !uploads { // a local publish may be committing, and would be duplicated
		evict = func(string) { abort(errStalled) }
	}
	release, err := o.bodies.reserve(l.finishing, size, o.status.progress, evict)
	if err != nil {
		return err
	}
	released := make(chan struct{})
	var watching sync.WaitGroup
	defer watching.Wait()
	m.unreserve = sync.OnceFunc(func() {
		m.body = nil
		release()
		close(released)
	})
	defer m.unreserve()
	if uploads { // the upload copies the body, so the previous copy must be on disk
		o.bodies.incoming(l.finishing, int(size))()
	}
	var found bool
	if m.body, found, err = m.stored(); err != nil {
		return fmt.Errorf("read the message from the source: %w", err)
	} else if !found {
		return errStartOver
	}
	to := o.current
	watching.Go(func() {
		for {
			select {
			case <-released:
				return
			case <-time.After(stallTimeout):
			}
			if to.stalled() && o.bodies.poolFor(size).Contended(size) {
				abort(errStalled)
			}
		}
	})
	if err = to.send(ctx, []*message{m}); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
