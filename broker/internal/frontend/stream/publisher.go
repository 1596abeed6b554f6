package stream

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/fsm"
)

// publisher is a declared publisher.
type publisher struct {
	id           uint8
	stream       streamID
	name         string // "" unless its entries are deduplicated
	stopWatching func()

	deleted atomic.Bool // by its client, which may reuse the ID
	dropped atomic.Bool // with its stream or its permission
	failed  atomic.Bool // it is named, and one of its entries was refused

	// Only the channel's worker uses these fields; see fsm.AppendToStream.
	continues bool
	previous  uint64
}

// streamID tells a stream from a later one of the same name.
type streamID struct {
	name   string
	number uint64
}

// isLost reports whether the leader's answer says that the stream is gone, or forbidden.
func (s streamID) isLost(info frontend.StreamInfo) bool {
	code := info.Outcome.Code
	return code == fsm.NotFound || code == fsm.AccessRefused || code == fsm.OK && info.Number != s.number
}

func checkReference(name string) error {
	if len(name) > fsm.MaxNameBytes {
		return refuse(frame.PreconditionFailed, "a reference of %d bytes is longer than %d", len(name), fsm.MaxNameBytes)
	}
	return nil
}

func (n *connection) declarePublisher(ctx context.Context, r *frame.Request) error {
	info, err := n.query(ctx, r.Name, frontend.StreamQuery{Needs: needs(auth.Write)})
	if err != nil {
		return err
	}
	if err := checkReference(r.Reference); err != nil {
		return err
	}
	for _, p := range n.publishers {
		if p.id == r.ID || p.name != "" && p.name == r.Reference && p.stream.name == r.Name {
			return refuse(frame.PreconditionFailed, "the connection has a publisher with ID %d or with the name %q", r.ID, r.Reference)
		}
	}
	p := &publisher{id: r.ID, stream: streamID{r.Name, info.Number}, name: r.Reference,
		stopWatching: n.server.config.Streams.Watch(info.Number, n.AccessChanged)}
	n.mu.Lock()
	n.publishers[p.id] = p
	n.mu.Unlock()
	n.answer(r, frame.OK, nil)
	return nil
}

func (n *connection) deletePublisher(_ context.Context, r *frame.Request) error {
	p := n.publishers[r.ID]
	if p == nil {
		return refuse(frame.NoPublisher, "the connection has no publisher with ID %d", r.ID)
	}
	p.deleted.Store(true)
	n.removePublisher(p)
	n.answer(r, frame.OK, nil)
	return nil
}

// removePublisher needs the turn.
func (n *connection) removePublisher(p *publisher) {
	p.stopWatching()
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.publishers, p.id)
}

// AccessChanged implements frontend.StreamWatcher. It has the leader check the streams of the publishers,
// which would otherwise learn of a deletion or a revocation only from their next publish.
func (n *connection) AccessChanged() {
	if n.rechecking.Swap(true) {
		return
	}
	n.Go(func() {
		if !n.takeTurn() {
			return
		}
		defer n.endTurn()
		n.rechecking.Store(false)
		list, q := slices.Collect(maps.Values(n.publishers)), frontend.StreamQuery{Needs: needs(auth.Write)}
		for _, p := range list {
			q.Names = append(q.Names, p.stream.name)
		}
		if len(list) == 0 {
			return
		}
		infos, _ := n.channel.QueryStreams(n.Context(), q) // fails only with the connection
		for i, info := range infos {
			if list[i].stream.isLost(info) {
				n.drop(list[i].stream.name)
			}
		}
	})
}

// Cancelled implements frontend.Handler, for a subscription that has lost its stream or its permission.
func (n *connection) Cancelled(c broker.Cancellation) {
	if s := n.subscriptionWithTag(c.ConsumerTag); s != nil {
		n.dropSubscriptionLater(s)
	}
}

// dropSubscriptionLater stops a subscription, and drops its stream. It does not block.
func (n *connection) dropSubscriptionLater(s *subscription) {
	s.cancel()
	n.dropLater(s.stream.name, func() bool { return n.subscriptions[s.id] == s })
}

// dropPublisherLater drops the stream of a publisher that the leader has refused. It does not block.
func (n *connection) dropPublisherLater(p *publisher) {
	if !p.dropped.Swap(true) {
		n.dropLater(p.stream.name, func() bool { return n.publishers[p.id] == p })
	}
}

func (n *connection) dropLater(stream string, stillInUse func() bool) {
	n.Go(func() {
		if n.takeTurn() {
			defer n.endTurn()
			if stillInUse() {
				n.drop(stream)
			}
		}
	})
}

// drop ends all publishers and subscriptions under the name of a stream, as the client does when it is
// told. It does nothing if there are none. The caller has the turn.
func (n *connection) drop(stream string) {
	found := false
	for _, p := range n.publishers {
		if p.stream.name == stream {
			found = true
			p.dropped.Store(true)
			n.removePublisher(p)
		}
	}
	for _, s := range n.subscriptions {
		if s.stream.name == stream {
			found = true
			_ = n.removeSubscription(n.Context(), s) // fails only with the connection
		}
	}
	if found {
		n.reportUnavailable(stream)
	}
}

func (n *connection) reportUnavailable(stream string) {
	n.Out.Append(func(b []byte) []byte {
		return frame.Begin(b, frame.MetadataUpdate).Code(frame.StreamUnavailable).Text(stream).End()
	})
}
