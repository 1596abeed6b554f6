package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// replayed is the stream of the Go client. It has one publisher, whose resends the broker
// deduplicates, so each message's number must be its offset.
const (
	replayed     = "replayed"
	replayedPace = 400 * time.Millisecond
)

// replay starts a publisher and a consumer of a stream, once the feature level allows it. The consumer
// must receive each message once and in order, through all reconnections.
func (w *Workload) replay(publisher, reader string, r *rand.Rand) {
	w.publishers.Go(func() {
		a := w.connect(w.producing, publisher, r)
		if a == nil {
			return
		}
		defer a.conn.Close(w.waiting)
		if w.declareReplayed(a) {
			w.publishAndReplay(a, reader)
		}
		for w.waiting.Err() == nil { // also after a declaration whose outcome is unknown
			if _, err := a.ch.DeleteQueue(w.waiting, replayed, false, false); err == nil || errors.Is(err, client.ErrNotFound) {
				return
			}
			pause(w.waiting, poll)
		}
	})
}

// declareReplayed tries until it succeeds or the publishing phase ends.
func (w *Workload) declareReplayed(a *agent) bool {
	q := client.Queue{Name: replayed, Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}}
	for ; w.producing.Err() == nil; pause(w.producing, time.Second) {
		if _, err := a.ch.DeclareQueue(w.waiting, q); err == nil {
			return true
		}
	}
	return false
}

// publishAndReplay publishes until the publishing phase ends, and waits for the reader to catch up.
func (w *Workload) publishAndReplay(a *agent, reader string) {
	reading, stop := context.WithCancel(w.waiting)
	defer stop()
	ended, random := make(chan struct{}), rand.New(rand.NewPCG(a.rand.Uint64(), 0))
	go func() { defer close(ended); w.readReplayed(reading, reader, random) }()
	for n, last := 0, false; !last; n++ {
		pause(w.producing, replayedPace)
		last = w.producing.Err() != nil
		m := client.Message{Body: history.Small(strconv.Itoa(n), 0), Headers: map[string]any{"last": last}}
		if _, err := a.ch.PublishAsync(w.waiting, "", replayed, m); err != nil {
			w.history.Violation("%s could not publish message %d to stream %s: %v", a.name, n, replayed, err)
			break
		}
	}
	select {
	case <-ended:
	case <-time.After(drainTimeout / 2):
		w.history.Violation("%s had not read stream %s to its end %v after the faults", reader, replayed, drainTimeout/2)
		stop()
		<-ended
	}
}

// readReplayed reads the stream with one consumer, until its last message or the end of ctx. It is
// sometimes slow, so that reconnections find deliveries in the client's buffer.
func (w *Workload) readReplayed(ctx context.Context, name string, r *rand.Rand) {
	a := w.connect(ctx, name, r)
	if a == nil {
		return
	}
	defer a.conn.Close(w.waiting)
	options := client.ConsumeOptions{Stream: client.StreamOptions{Start: client.FromFirst()}}
	consumer, err := a.ch.Consume(ctx, replayed, options)
	for ; err != nil; consumer, err = a.ch.Consume(ctx, replayed, options) {
		pause(ctx, poll)
		if ctx.Err() != nil {
			return
		}
	}
	for want := uint64(0); ; want++ {
		select {
		case d, ok := <-consumer.Deliveries():
			if !ok {
				w.history.Violation("the consumer of stream %s ended: %v", replayed, consumer.Err())
				return
			}
			if offset, _ := d.Offset(); offset != want || history.Read(d.Body) != strconv.FormatUint(want, 10) {
				w.history.Violation("stream %s delivered message %q at offset %d, want %d for both", replayed, history.Read(d.Body), offset, want)
				return
			}
			if _ = d.Ack(ctx); d.Headers["last"] == true {
				return
			}
			if r.IntN(10) == 0 {
				pause(w.producing, 5*replayedPace)
			}
		case <-ctx.Done():
			return
		}
	}
}
