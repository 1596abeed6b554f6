package stream

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

// updateTimeout is how long a client may take to answer a ConsumerUpdate, while its group waits.
const updateTimeout = 60 * time.Second

// member is the part of a subscription that is in a group. Guarded by the connection's mu.
type member struct {
	activated chan context.Context // capacity 1; the context ends when the member is displaced
	displace  context.CancelFunc   // nil before the first activation

	asked    uint32 // the correlation ID of the ConsumerUpdate that awaits its answer; 0 for none
	answered chan streamarg.OffsetSpec
}

func newMember() *member {
	return &member{activated: make(chan context.Context, 1), answered: make(chan streamarg.OffsetSpec, 1)}
}

// Activity implements frontend.ActivityWatcher. The leader activates a member only after it has
// released its previous turn.
func (n *connection) Activity(_ uint32, tag string, active bool) {
	s := n.subscriptionWithTag(tag)
	if s == nil || s.member == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	m := s.member
	if m.displace != nil {
		m.displace()
	}
	if active && len(m.activated) == 0 {
		turn, displace := context.WithCancel(context.Background())
		m.displace = displace
		m.activated <- turn
	}
}

// serveGroup reads whenever it is the member's turn, until ctx ends.
func (s *subscription) serveGroup(ctx context.Context) error {
	for {
		select {
		case turn := <-s.member.activated:
			if err := s.serveTurn(ctx, turn); err != nil {
				return err
			}
			s.connection.channel.ReleaseGroup(s.tag)
		case <-ctx.Done():
			return nil
		}
	}
}

// serveTurn reads until turn ends, and then waits until the client has stored its offset.
func (s *subscription) serveTurn(ctx, turn context.Context) error {
	n := s.connection
	if turn.Err() != nil { // the client need not know of a turn that is over
		return nil
	}
	start, err := s.update(ctx, true)
	if err != nil {
		return err
	}
	if start.Type == streamarg.NoOffset {
		start = s.start
	}
	info, err := n.query(ctx, s.stream.name, frontend.StreamQuery{Needs: needs(auth.Read), Start: start})
	if (err == nil || refusalOf(err) != nil) && s.stream.isLost(info) {
		n.dropSubscriptionLater(s)
		return context.Canceled
	} else if err != nil {
		return err
	}
	reading, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(turn, stop)()
	if err := s.read(reading, info.Start); err != nil {
		return err
	}
	if _, err := s.update(ctx, false); err != nil {
		return err
	}
	return n.offsets.flush(ctx)
}

// update sends a ConsumerUpdate, and returns the offset in its answer.
func (s *subscription) update(ctx context.Context, active bool) (streamarg.OffsetSpec, error) {
	if err := ctx.Err(); err != nil {
		return streamarg.OffsetSpec{}, err
	}
	n, flag := s.connection, uint8(0)
	if active {
		flag = 1
	}
	n.mu.Lock()
	n.lastUpdate = max(n.lastUpdate+1, 1)
	correlation := n.lastUpdate
	s.member.asked = correlation
	n.mu.Unlock()
	n.Out.Append(func(b []byte) []byte {
		return frame.Begin(b, frame.ConsumerUpdate).Uint32(correlation).Uint8(s.id).Uint8(flag).End()
	})
	select {
	case start := <-s.member.answered:
		return start, nil
	case <-time.After(updateTimeout):
		return streamarg.OffsetSpec{}, refuse(frame.PreconditionFailed, "the client has not answered a ConsumerUpdate within %v", updateTimeout)
	case <-ctx.Done():
		return streamarg.OffsetSpec{}, ctx.Err()
	}
}

// consumerUpdated handles the answer to a ConsumerUpdate. As in RabbitMQ, its code has no effect.
func (n *connection) consumerUpdated(r *frame.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.subscriptions {
		if m := s.member; m != nil && m.asked != 0 && m.asked == r.Correlation {
			m.asked = 0
			m.answered <- r.Start
		}
	}
}
