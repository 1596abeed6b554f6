package follow

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
)

const (
	heartbeatInterval = 5 * time.Second
	// reportDelay extends Query.Duration, because nodes collect their discards for 50 ms.
	reportDelay = 150 * time.Millisecond
	// A trace writes, and lets other traces encode, after this many bytes or steps.
	writeBytes = 32 << 10
	writeSteps = 256
	// It also does so after a message with more bytes of properties, which are slow to filter.
	largeProperties = 4 << 10
)

var (
	errLeaderChanged = errors.New("the leader changed")
	errDuration      = errors.New("the duration has passed")
)

// Trace is a live trace, which writes Records as JSON lines.
type Trace struct {
	recordBuilder
	hub   *Hub
	vhost uint64
	inbox *inbox

	out       io.Writer
	buffer    bytes.Buffer
	heartbeat *time.Timer
	err       error // of out
}

func newTrace(h *Hub, v *Viewer, q Query) *Trace {
	t := &Trace{hub: h, vhost: v.Vhost.Number, inbox: newInbox()}
	encoder := json.NewEncoder(&t.buffer)
	t.recordBuilder = recordBuilder{query: q, viewer: v, env: &h.env, emit: func(r *Record) {
		r.Time = r.Time.UTC()
		_ = encoder.Encode(r) // cannot fail
		if t.buffer.Len() >= writeBytes {
			t.yield(nil)
		}
	}}
	return t
}

// Run writes the trace until ctx, the leadership or the viewer's permission ends. Its last line is
// then a gap. After Query.Duration it is "stop" instead. Run returns only errors of w.
func (t *Trace) Run(ctx context.Context, w io.Writer) error {
	defer t.hub.remove(t)
	request := ctx
	if t.query.Duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, min(t.query.Duration, math.MaxInt64-reportDelay)+reportDelay, errDuration)
		defer cancel()
	}
	t.out, t.heartbeat = w, time.NewTimer(heartbeatInterval)
	defer t.heartbeat.Stop()
	t.hub.encoding.Lock()
	defer t.hub.encoding.Unlock()
	t.emit(&Record{Time: time.Now(), Event: "start"})
	if x := t.query.Exchange; x != "" && t.query.Queue == "" && t.viewer.Exchange(auth.Read, x) != nil {
		t.gap(time.Now(), fmt.Sprintf("the user may not read exchange '%s', so the trace shows only steps in queues", x))
	}
	var end error
	for end == nil && t.err == nil {
		var idle bool
		t.yield(func() { idle, end = t.wait(ctx) })
		if err := t.process(t.hub.take(t.inbox)); err != nil {
			end = err
		} else if idle {
			t.emit(&Record{Time: time.Now(), Event: "heartbeat"})
		}
	}
	if end == errDuration { // a leader that was frozen or cut off may not know of its successor yet
		t.yield(func() { end = cmp.Or(t.env.Verify(request), end) })
	}
	if end == errDuration {
		t.emit(&Record{Time: time.Now(), Event: "stop"})
	} else if end != nil {
		t.gap(time.Now(), withoutCode(end.Error()))
	}
	t.yield(nil)
	return t.err
}

// yield writes the buffered lines and calls wait, which may be nil, without holding Hub.encoding.
func (t *Trace) yield(wait func()) {
	t.hub.encoding.Unlock()
	defer t.hub.encoding.Lock()
	for t.buffer.Len() > 0 && t.err == nil {
		_, t.err = t.out.Write(t.buffer.Next(2 * writeBytes))
		t.heartbeat.Reset(heartbeatInterval)
	}
	t.buffer.Reset()
	if t.buffer.Cap() > 4*writeBytes {
		t.buffer = bytes.Buffer{}
	}
	if wait != nil && t.err == nil {
		wait()
	}
}

// wait returns when there are steps, a heartbeat is due, or the trace must end.
func (t *Trace) wait(ctx context.Context) (idle bool, end error) {
	select {
	case <-t.inbox.ready:
	case <-t.heartbeat.C:
		idle = true
	case <-t.hub.closed:
		end = errLeaderChanged
	case <-ctx.Done():
		end = context.Cause(ctx)
	}
	return idle, end
}

// process fails if the user may no longer have the trace.
func (t *Trace) process(a arrivals) error {
	for i, s := range a.steps {
		if err := t.viewer.permitQuery(&t.query); err != nil || t.err != nil {
			return err
		}
		t.handle(s)
		t.limit(s.time, a.outputs)
		if i%writeSteps == writeSteps-1 || s.Message != nil && len(s.Message.Properties) > largeProperties {
			t.yield(nil)
		}
	}
	if a.lost > 0 { // the table may have missed removals
		t.table = table{}
		t.gap(a.lostFrom, fmt.Sprintf("the trace fell behind, and skipped %d or more of the vhost's steps", a.lost))
	}
	t.limit(time.Now(), a.outputs)
	return t.viewer.permitQuery(&t.query)
}

func (t *Trace) limit(now time.Time, outputs int) {
	if n := t.table.shrink(outputs); n > 0 {
		t.env.Dropped.Add(uint64(n))
		t.gap(now, fmt.Sprintf("too many matching messages are waiting, so the trace forgot %d of them; use a narrower filter", n))
	}
}
