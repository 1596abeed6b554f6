package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
	"github.com/warrenmq/warren/fsm"
)

// streamSpecs lists the streams with their size limits. At the default rate, the first keeps more than
// ten minutes of messages. The second keeps a few seconds, so retention overtakes its readers.
var streamSpecs = []struct {
	name  string
	bytes int64
}{{"log", 16 << 20}, {"window", 64 << 10}}

const (
	maxStreamPadding = 200 // bytes of a body
	maxStreamMessage = 512 // bytes that a message counts towards its stream's size
	streamRateShare  = 0.1 // the rate of a stream's publisher, relative to that of the others
)

// declareStreams declares the streams, unless the cluster cannot reach fsm.LevelStreams.
func (r *run) declareStreams(ctx context.Context) error {
	if ok, err := r.cluster.awaitFeatureLevel(ctx, fsm.LevelStreams); err != nil {
		return err
	} else if !ok {
		r.logf("the cluster stays below feature level %d, so the run has no streams", fsm.LevelStreams)
		return nil
	}
	s, err := r.openSession(ctx, "streams")
	if err != nil {
		return err
	}
	defer s.Close(ctx)
	for _, spec := range streamSpecs {
		arguments := map[string]any{"x-queue-type": "stream", "x-max-length-bytes": spec.bytes}
		if err := await(ctx, formTimeout, "stream "+spec.name, func(ctx context.Context) error {
			_, done, err := s.DeclareQueue(ctx, clients.Queue{Name: spec.name, Arguments: arguments})
			if err == nil && !done {
				err = errConnectionLost
			}
			return err
		}); err != nil {
			return err
		}
		r.streams = append(r.streams, newStreamLedger(spec.name, spec.bytes/maxStreamMessage, r.history))
	}
	return nil
}

var errConnectionLost = errors.New("the connection was lost")

// startStreamClients starts, for each stream and protocol, a publisher and three kinds of reader.
func (r *run) startStreamClients() {
	for _, l := range r.streams {
		for i := range r.protocols {
			r.start(&r.publishers, l.name+"-publisher", i, func(a *agent) { a.publishToStream(l) })
			r.start(&r.consumers, l.name+"-follower", i, func(a *agent) { a.followStream(l) })
			r.start(&r.consumers, l.name+"-sampler", i, func(a *agent) { a.sampleStream(l) })
			r.start(&r.consumers, l.name+"-worker", i, func(a *agent) { a.workAtCursor(l) })
		}
	}
}

// publishToStream publishes on a series of sessions until the publishing phase ends, and waits for
// all outcomes.
func (a *agent) publishToStream(l *streamLedger) {
	for generation := 1; a.publishing.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.publishing, name, nil)
		if err != nil {
			return // the publishing phase is over
		}
		a.publishToStreamOn(s, name, l)
		a.disconnect(s)
	}
}

// publishToStreamOn publishes until the session or the publishing phase ends.
func (a *agent) publishToStreamOn(s clients.Session, name string, l *streamLedger) {
	inFlight := make(chan pendingPublish, maxUnconfirmed)
	var outcomes sync.WaitGroup
	defer outcomes.Wait()
	defer close(inFlight)
	outcomes.Go(func() {
		for m := range inFlight {
			switch outcome, err := m.pending.Wait(a.waiting); outcome {
			case clients.Confirmed:
				l.confirmed(m.ID)
			case clients.Refused:
				a.history.Violation("stream %s refused the message %s", l.name, m.ID)
			default:
				a.reportUnexpected("message "+m.ID, err)
			}
		}
	})
	began := time.Now()
	for number := 1; poll.Sleep(a.publishing, a.randomDuration(time.Millisecond, 50*time.Millisecond)); {
		for due := time.Since(began).Seconds() * a.rate * streamRateShare; float64(number) < due && a.publishing.Err() == nil; number++ {
			id := l.publishing(name, number)
			p := clients.Publish{Key: l.name, ID: id, Body: history.Small(id, a.rand.IntN(maxStreamPadding))}
			pending, ok := s.Publish(a.waiting, p)
			if !ok {
				return
			}
			inFlight <- pendingPublish{p, pending}
		}
	}
}

// finishStream publishes a last message, waits until every reader has reached it, and checks the
// stream's contents.
func (r *run) finishStream(ctx context.Context, l *streamLedger) error {
	s, err := r.openSession(ctx, l.name+"-end")
	if err != nil {
		return err
	}
	defer s.Close(ctx)
	var last string
	number := 0
	if err := await(ctx, drainTimeout, "stream "+l.name+" to confirm a last message", func(ctx context.Context) error {
		number++
		last = l.publishing(l.name+"-end", number)
		pending, ok := s.Publish(ctx, clients.Publish{Key: l.name, ID: last, Body: history.Small(last, 0)})
		if !ok {
			return errConnectionLost
		}
		if outcome, err := pending.Wait(ctx); outcome != clients.Confirmed {
			return cmp.Or(err, errConnectionLost)
		}
		l.confirmed(last)
		return nil
	}); err != nil {
		return err
	}
	err = await(ctx, drainTimeout, "stream "+l.name+" to be read to its end", func(context.Context) error { return l.awaited(last) })
	if ctx.Err() == nil {
		l.finish()
	}
	return err
}

func (r *run) streamCounts() (counts []StreamCounts) {
	for _, l := range r.streams {
		counts = append(counts, l.summary())
	}
	return counts
}
