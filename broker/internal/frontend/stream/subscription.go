package stream

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/replica"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
)

// Limits of the properties of a subscription, which it keeps in memory.
const (
	maxProperties    = 4096
	maxPropertyBytes = 64 << 10
)

// subscription is a consumer, and the replica.Sink of its reader.
type subscription struct {
	connection *connection
	id         uint8
	tag        string // unique within the connection
	stream     streamID
	start      streamarg.OffsetSpec
	filter     streamarg.Filter
	member     *member // nil outside a group
	reader     *replica.Reader
	credit     atomic.Int64 // chunks

	cancel context.CancelFunc
	done   chan struct{} // closed when the goroutine has ended
}

// parseProperties sets the filter and the group, and returns the arguments of the leader's consumer.
func (s *subscription) parseProperties(properties []frame.Property) (arguments []byte, err error) {
	size := 0
	for i, p := range properties {
		size += len(p.Key) + len(p.Value)
		switch isTrue := strings.EqualFold(p.Value, "true"); {
		case strings.HasPrefix(p.Key, "filter."):
			s.filter.Values = append(s.filter.Values, p.Value)
		case p.Key == "match-unfiltered":
			s.filter.MatchUnfiltered = isTrue
		case p.Key == streamarg.SingleActiveProperty && isTrue:
			s.member, properties[i].Value = newMember(), "true"
		case p.Key == streamarg.NameProperty && err == nil:
			err = checkReference(p.Value)
		}
	}
	slices.Sort(s.filter.Values)
	arguments = table(properties) // with the filter values, so that the leader counts their memory
	if group, _ := streamarg.GroupOf(arguments); s.member != nil && group == "" {
		return nil, refuse(frame.PreconditionFailed, "a single active consumer needs a name")
	}
	if len(properties) > maxProperties || size > maxPropertyBytes {
		return nil, refuse(frame.PreconditionFailed, "a subscription may have %d properties of %d bytes in total", maxProperties, maxPropertyBytes)
	}
	return arguments, err
}

func (n *connection) subscribe(ctx context.Context, r *frame.Request) error {
	info, err := n.queryAfterPublishes(ctx, r)
	if err != nil {
		return err
	}
	n.subscribed++
	s := &subscription{connection: n, id: r.ID, tag: fmt.Sprintf("stream.subid-%d.%d", r.ID, n.subscribed),
		stream: streamID{r.Name, info.Number}, start: r.Start, done: make(chan struct{})}
	arguments, err := s.parseProperties(r.Properties)
	switch {
	case n.subscriptions[r.ID] != nil:
		return refuse(frame.SubscriptionExists, "the connection has a subscription with ID %d", r.ID)
	case err != nil:
		return err
	case n.server.config.Streams.IsBehind():
		return refuse(frame.StreamUnavailable, "%v", replica.ErrBehind)
	}
	s.credit.Store(int64(r.Credit))
	s.reader = n.readers.NewReader(info.Number, s.member != nil, s)
	running, cancel := context.WithCancel(n.Context())
	s.cancel = cancel
	n.mu.Lock()
	n.subscriptions[s.id] = s // before the leader's first event
	n.mu.Unlock()
	err = n.channel.Consume(ctx, broker.Consumer{Queue: r.Name, Tag: s.tag, AutoAck: true, Arguments: arguments}, func(string) {})
	if err == nil && n.channel.QueueOf(s.tag) != info.Number {
		err = refuse(frame.StreamUnavailable, "the stream was deleted meanwhile")
	}
	if err != nil {
		close(s.done)
		_ = n.removeSubscription(ctx, s)
		return err
	}
	n.noteSubscribed(s.stream)
	n.answer(r, frame.OK, nil)
	n.Go(func() {
		defer close(s.done)
		if err := s.run(running, info.Start); err != nil && running.Err() == nil {
			n.fail(err)
		}
	})
	return nil
}

func (s *subscription) run(ctx context.Context, start uint64) error {
	if s.member != nil {
		return s.serveGroup(ctx)
	}
	return s.read(ctx, start)
}

func (s *subscription) read(ctx context.Context, start uint64) error {
	if err := s.reader.Run(ctx, start); err != nil {
		return refuse(frame.StreamUnavailable, "%v", err)
	}
	return nil
}

// checkSubscriptions is replica.Session.Check.
func (n *connection) checkSubscriptions(ctx context.Context, changed bool) error {
	var list []*subscription
	if changed {
		list = n.listSubscriptions()
	}
	q := frontend.StreamQuery{Needs: needs(auth.Read), Recheck: changed}
	for _, s := range list {
		q.Names = append(q.Names, s.stream.name)
	}
	infos, err := n.channel.QueryStreams(ctx, q)
	for i, info := range infos {
		if list[i].stream.isLost(info) {
			n.dropSubscriptionLater(list[i])
		}
	}
	return err
}

// stop ends the deliveries. No chunk follows its return.
func (s *subscription) stop() {
	s.cancel()
	<-s.done
}

func (n *connection) unsubscribe(ctx context.Context, r *frame.Request) error {
	s := n.subscriptions[r.ID]
	if s == nil {
		return refuse(frame.NoSubscription, "the connection has no subscription with ID %d", r.ID)
	}
	err := n.removeSubscription(ctx, s)
	n.noteUnsubscribed(s.stream.name)
	if err == nil {
		n.answer(r, frame.OK, nil)
	}
	return err
}

// removeSubscription stores the offsets so far before it leaves, because the next member of a group
// starts there. The caller has the turn.
func (n *connection) removeSubscription(ctx context.Context, s *subscription) error {
	s.stop()
	n.mu.Lock()
	delete(n.subscriptions, s.id)
	n.mu.Unlock()
	if err := n.offsets.flush(ctx); err != nil {
		return err
	}
	return n.channel.Cancel(ctx, s.tag)
}

func (n *connection) credit(r *frame.Request) {
	n.mu.Lock()
	s := n.subscriptions[r.ID]
	n.mu.Unlock()
	if s == nil {
		n.Out.Append(func(b []byte) []byte {
			return frame.Begin(b, frame.Credit|frame.Response).Code(frame.NoSubscription).Uint8(r.ID).End()
		})
	} else if s.credit.Add(int64(r.Credit)) == int64(r.Credit) {
		s.reader.Wake()
	}
}

func (n *connection) listSubscriptions() []*subscription {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.subscriptions))
}

// hasSubscription needs the turn or mu.
func (n *connection) hasSubscription(stream string) bool {
	for _, s := range n.subscriptions {
		if s.stream.name == stream {
			return true
		}
	}
	return false
}

// subscriptionWithTag returns nil if there is none.
func (n *connection) subscriptionWithTag(tag string) *subscription {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.subscriptions {
		if s.tag == tag {
			return s
		}
	}
	return nil
}

func (n *connection) wakeSubscriptions() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.subscriptions {
		s.reader.Wake()
	}
}

// Capacity implements replica.Sink.
func (s *subscription) Capacity() int {
	if credit := s.credit.Load(); credit > 0 && s.connection.Writable() {
		return int(min(credit, math.MaxInt32))
	}
	return 0
}

// Progress implements replica.Sink.
func (s *subscription) Progress(next, sent, missed uint64) {
	s.connection.channel.ReportProgress(frontend.ReadProgress{Tag: s.tag, Next: next, Delivered: sent, Missed: missed})
}

// ReadFailed implements replica.Sink.
func (s *subscription) ReadFailed(err error) {
	server := s.connection.server
	server.warning.Warn(server.config.Frontend.Logger, "failed to read a stream; its consumers wait for a repair",
		"vhost", s.connection.session.Vhost(), "stream", s.stream.name, "error", err)
}
