package shovel

import (
	"context"
	"errors"
	"time"
)

const (
	// finishTimeout is how long a shovel that is told to stop may send the messages that it has received.
	finishTimeout = time.Second
	// drainTimeout is how long a shovel that is told to stop may wait for its last confirms.
	drainTimeout = 3 * time.Second
	// settleDelay lets a remote source process the last acknowledgements, and deliver what they allow.
	settleDelay = 100 * time.Millisecond
)

// lifetime holds the stages in which a shovel stops.
type lifetime struct {
	running   context.Context // once it ends, no connection or consumer is started
	finishing context.Context // once it ends, nothing is published; ends with running unless countsRequeues
	draining  context.Context // ends drainTimeout after running; for confirms, acknowledgements and closing
}

// newLifetime returns the lifetime that belongs to running. Call end when it is no longer needed.
func newLifetime(running context.Context) (l lifetime, end func()) {
	draining, end := extend(running, drainTimeout)
	return lifetime{running, running, draining}, end
}

// extend returns a context that ends some time after ctx, or when end is called.
func extend(ctx context.Context, by time.Duration) (_ context.Context, end func()) {
	extended, abort := context.WithCancel(context.Background())
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(by, abort) })
	return extended, func() {
		stop()
		abort()
	}
}

// countsRequeues reports whether the source is of another broker than Warren. Its delivery limit could
// drop the messages that a stopping shovel leaves unacknowledged.
func countsRequeues(s source) bool {
	if p, polls := s.(*poller); polls {
		s = p.source
	}
	remote, ok := s.(*remoteSource)
	return ok && !remote.conn.IsWarren()
}

// take is inbox.take. Once the shovel has to stop, take cancels the consumer, and returns its remaining
// messages and then errPaused, unless the time to finish is over.
func (t *transfer) take(limit int, idle time.Duration, interrupt <-chan struct{}) (batch []*message, err error) {
	batch, err = t.inbox.take(t.running, limit, idle, interrupt)
	if err != nil && errors.Is(err, t.running.Err()) && t.consuming && t.finishing.Err() == nil {
		t.ackable = 0
		if !t.cancelled {
			_ = sleep(t.finishing, settleDelay)
			if err := t.cancel(); err != nil {
				return nil, err
			}
		}
		batch, err = t.inbox.take(t.finishing, limit, 0, nil)
	}
	t.consuming = t.consuming && !errors.Is(err, errPaused)
	return batch, err
}
