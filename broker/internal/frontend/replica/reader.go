package replica

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/limit/replay"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxSilence bounds how long a reader gets older messages after a revocation that it has not heard of.
	maxSilence     = 3 * time.Second
	contactRetry   = 50 * time.Millisecond
	errorRetry     = time.Second
	reportInterval = time.Second

	// A replay costs messageCost for each message, and 1 for each bytesPerCost.
	messageCost  = 64
	bytesPerCost = 8
	// The number of messages that a read asks for doubles from firstCount. Clients with small socket
	// buffers take long to receive a full chunk, and see none of its messages meanwhile.
	minCount, firstCount = 16, 64
)

const (
	chunkBytes = 120 << 10 // of a read whose messages fit in one chunk of the stream protocol
	// replayChunks is how many chunks a replay reads at once, which saves system calls and wakeups. More
	// would not fit in the CPU's cache.
	replayChunks = 4
)

var sizes = replay.Sizes{Count: 4096, Bytes: replayChunks * chunkBytes, PacedCount: 1024, PacedBytes: chunkBytes,
	MessageBytes: 30, MaxExempt: 1 << 18}

var scans = sync.Pool{New: func() any { return new(fsm.StreamScan) }}

// ErrBehind ends the readers of a node that has fallen behind.
var ErrBehind = errors.New("this node has been more than 10 s behind the leader; connect to another one")

// Sink receives the messages of a Reader, on the goroutine that runs it.
type Sink interface {
	// Capacity returns how many chunks the sink can take. After it has returned 0, call Reader.Wake.
	Capacity() int
	// Deliver handles the first of the messages, and returns how many those are, and how many of them it
	// has sent. It may retain only a body above connio.LargeBody. last is the stream's last sequence.
	Deliver(messages []fsm.ScannedMessage, last uint64) (handled, sent int)
	// Progress receives the next sequence to read, and the messages that were sent or that retention has
	// removed unread since the last call. It is called at most once a second, and at the end.
	Progress(next, sent, missed uint64)
	// ReadFailed reports an error, after which the reader tries again.
	ReadFailed(err error)
}

// Reader reads one stream for one consumer. It holds no messages while it waits.
type Reader struct {
	streams *Streams
	client  *Client
	stream  uint64
	member  bool
	sink    Sink
	wake    chan struct{} // capacity 1

	// Only Run uses these fields.
	since          uint64 // see Client.admits
	next, reported uint64
	sent, missed   uint64 // since the last report
	reportedAt     time.Time
	count          int // messages to read next
	pace           replay.Pace
}

// NewReader returns a reader of a stream. member says that it is in a group.
func (c *Client) NewReader(stream uint64, member bool, sink Sink) *Reader {
	return &Reader{streams: c.streams, client: c, stream: stream, member: member, sink: sink, wake: make(chan struct{}, 1)}
}

// Wake makes the reader ask its sink again. It does not block, and any goroutine may call it.
func (r *Reader) Wake() { signal(r.wake) }

// wait says what a reader waits for, besides Wake.
type wait struct {
	none     bool // it continues at once
	messages bool
	timeout  time.Duration // 0 for none
}

// Run reads from a sequence on. It returns nil when ctx ends, and otherwise ErrBehind or an error of
// Session.Check. It waits while this node lacks the stream or that sequence. Calls must not overlap.
func (r *Reader) Run(ctx context.Context, from uint64) error {
	defer r.streams.Watch(r.stream, nil)()
	r.since = r.client.asked.Load()
	r.next, r.count, r.pace = from, firstCount, replay.Pace{Sizes: &sizes}
	defer r.pace.Count(&r.streams.limits, false)
	defer r.report()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	err := r.client.prove(ctx) // now, so that the first message need not wait for it
	for err == nil && ctx.Err() == nil {
		grown, behind := r.streams.signals(r.stream) // before the read, so that no append is missed
		if isClosed(behind) {
			return ErrBehind
		}
		var w wait
		w, err = r.step(ctx)
		if due := r.reportIfDue(); due > 0 && (w.timeout == 0 || due < w.timeout) {
			w.timeout = due
		}
		if w.none || err != nil {
			continue
		}
		if !w.messages {
			grown = nil
		}
		var timeout <-chan time.Time
		if w.timeout > 0 {
			timer.Reset(w.timeout)
			timeout = timer.C
		}
		select {
		case <-r.wake:
		case <-grown:
		case <-behind:
		case <-timeout:
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// reportIfDue returns how long a report has to wait, or 0.
func (r *Reader) reportIfDue() time.Duration {
	if r.next == r.reported {
		return 0
	}
	if left := reportInterval - time.Since(r.reportedAt); left > 0 {
		return left
	}
	r.report()
	return 0
}

func (r *Reader) report() {
	if r.next != r.reported {
		r.sink.Progress(r.next, r.sent, r.missed)
		r.reported, r.sent, r.missed, r.reportedAt = r.next, 0, 0, time.Now()
	}
}

// step reads once.
func (r *Reader) step(ctx context.Context) (w wait, err error) {
	s := r.streams
	if r.sink.Capacity() == 0 {
		return wait{}, nil
	}
	if s.env.SinceServed() > maxSilence {
		return wait{timeout: contactRetry}, nil
	}
	end, published := s.env.Machine.StreamEnd(r.stream)
	plan := r.pace.Plan(&s.limits, r.next, end, published, time.Since(s.began))
	if plan.Count == 0 {
		return wait{messages: true, timeout: plan.Wait}, nil
	}
	// A proof is worth one read even if it is outdated on arrival, so that a slow leader stops no reader.
	var proven uint64
	if !r.client.admits(r.since, r.member) {
		if err := r.client.prove(ctx); err != nil {
			return wait{}, err
		}
		proven = end
	} else if r.member {
		r.client.renewLease(ctx)
	}
	if !plan.Replay { // the reads of live readers have no limit in common
		plan.Bytes = chunkBytes
		return r.read(ctx, plan, proven), nil
	}
	s.limits.InTurn(r.client.session.Vhost, ctx.Done(), nil, func() { w = r.read(ctx, plan, proven) })
	return w, nil
}

// read delivers the messages below the sequence proven, and others only if the client's proof covers them.
func (r *Reader) read(ctx context.Context, plan replay.Plan, proven uint64) wait {
	if !fairshare.Acquire(ctx, r.client.reading) {
		return wait{}
	}
	defer func() { <-r.client.reading }()
	chunks := r.sink.Capacity()
	if chunks == 0 {
		return wait{}
	}
	env, budget, scan := &r.streams.env, r.client.session.Budget, scans.Get().(*fsm.StreamScan)
	defer scans.Put(scan)
	defer scan.Reset()
	bytes := min(plan.Bytes, min(chunks, replayChunks)*chunkBytes)
	if budget.ReserveFor(r.stream, bytes) {
		defer budget.Release(bytes)
	} else {
		bytes = connio.MinBuffered
	}
	err := env.Machine.ScanStream(r.stream, r.next, min(r.count, plan.Count), bytes, scan)
	if size := scan.Oversized; size > 0 {
		if !budget.ReserveFor(r.stream, size) {
			return wait{timeout: connio.ReserveRetry}
		}
		defer budget.Release(size)
		err = env.Machine.ScanStream(r.stream, r.next, 1, size, scan)
	}
	if r.next < scan.First {
		r.missed, r.next = r.missed+scan.First-r.next, scan.First
	}
	if corrupt, ok := errors.AsType[*fsm.CorruptError](err); ok && env.Unrepairable(corrupt) {
		r.next = slices.Min(corrupt.Sequences) + 1
		return wait{none: true}
	}
	if err != nil {
		r.sink.ReadFailed(err)
		return wait{timeout: errorRetry}
	}
	if len(scan.Messages) == 0 { // retention has removed what was planned
		return wait{messages: true, timeout: contactRetry}
	}
	if !r.client.admits(r.since, r.member) {
		n := sort.Search(len(scan.Messages), func(i int) bool { return scan.Messages[i].Sequence >= proven })
		scan.Messages = scan.Messages[:n]
	}
	// A proof ends the context of a reader that it does not cover, so this check comes last.
	if len(scan.Messages) == 0 || env.SinceServed() > maxSilence || ctx.Err() != nil {
		return wait{none: true}
	}
	r.deliver(scan, plan)
	return wait{none: r.next < scan.Next, messages: true}
}

func (r *Reader) deliver(scan *fsm.StreamScan, plan replay.Plan) {
	handled, sent := r.sink.Deliver(scan.Messages, scan.Next-1)
	if handled > 0 {
		r.next, r.sent = scan.Messages[handled-1].Sequence+1, r.sent+uint64(sent)
	}
	// A filter can use up the credit long before the end of a read, whose rest is then read again.
	if handled < len(scan.Messages) {
		r.count = max(handled, minCount)
	} else {
		r.count = min(2*r.count, sizes.Count)
	}
	bytes, limits := 0, &r.streams.limits
	for i := range scan.Messages {
		bytes += len(scan.Messages[i].Properties) + len(scan.Messages[i].Body)
	}
	cost := int64(messageCost*len(scan.Messages) + bytes/bytesPerCost)
	r.pace.Record(limits, r.client.session.Vhost, plan, uint64(handled), cost, time.Since(r.streams.began))
	if r.next >= scan.Next {
		r.pace.Count(limits, false)
	}
}
