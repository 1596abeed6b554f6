package broker

import (
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/fsm"
)

// This file declares the public types that are implemented by, or have a counterpart in, an
// internal package.

// Outgoing is a connection's output buffer. Any goroutine may append to it. Run writes everything
// that has accumulated in as few calls as possible, without waiting for more. Safe for concurrent
// use.
type Outgoing connio.Outgoing

// Pending produces frames just before a write, so that events that accumulate meanwhile, such as a
// channel's confirms, can be coalesced.
type Pending interface {
	// AppendPending appends frames to b and returns the result. It is called with the Outgoing's
	// lock held, so it must not block, call the Outgoing, or take a lock that callers of the
	// Outgoing hold.
	AppendPending(b []byte) []byte
}

// NewOutgoing returns an empty output buffer for conn. If drained is not nil, Run calls it without
// locks when the buffer becomes writable again.
func NewOutgoing(conn net.Conn, drained func()) *Outgoing {
	return (*Outgoing)(connio.NewOutgoing(conn, nil, drained))
}

// NewOutgoing is like the function NewOutgoing, but charges the buffer to the broker's
// Config.MaxInFlight.
func (b *Broker) NewOutgoing(conn net.Conn, drained func()) *Outgoing {
	return (*Outgoing)(connio.NewOutgoing(conn, b.outgoing, drained))
}

func (o *Outgoing) impl() *connio.Outgoing { return (*connio.Outgoing)(o) }

// Append calls add to append to the buffer. It does not block, and does nothing after Close.
func (o *Outgoing) Append(add func(b []byte) []byte) { o.impl().Append(add) }

// AppendLarge is like Append for a message whose body is not copied.
func (o *Outgoing) AppendLarge(m connio.Large) { o.impl().AppendLarge(m) }

// Pend schedules one call of p.AppendPending, which happens at the next write or call of
// AppendBehind. The frames that p produces follow everything appended until then. Pend does not
// block, and does nothing after Close. It does not deduplicate, so p must track whether it is
// already scheduled.
func (o *Outgoing) Pend(p Pending) { o.impl().Pend(p) }

// AppendBehind is like Append, but first appends all frames that were scheduled with Pend. Use it
// for a frame that must not overtake those, such as a channel's close after its confirms.
func (o *Outgoing) AppendBehind(add func(b []byte) []byte) { o.impl().AppendBehind(add) }

// Writable reports whether the buffer can take more deliveries for consumers.
func (o *Outgoing) Writable() bool { return o.impl().Writable() }

// Full reports whether the buffer has reached its hard limit or is closed. Only essential frames
// may be added to a full buffer.
func (o *Outgoing) Full() bool { return o.impl().Full() }

// WaitForRoom blocks while the buffer is at its hard limit, so that a client must read before it
// can request more. It returns early when done is closed.
func (o *Outgoing) WaitForRoom(done <-chan struct{}) { o.impl().WaitForRoom(done) }

// Beat arranges for heartbeat to be called whenever nothing has been written for the duration idle.
// A duration of zero disables heartbeats.
func (o *Outgoing) Beat(idle time.Duration, heartbeat func()) { o.impl().Beat(idle, heartbeat) }

// Run writes buffered data until a write fails, or until Close has been called and the buffer is
// empty.
func (o *Outgoing) Run() error { return o.impl().Run() }

// Close makes Run return once the data appended so far is written.
func (o *Outgoing) Close() { o.impl().Close() }

// Waiting accounts for the memory of the queued requests on all channels of a connection. The zero
// value is empty and is not charged to a shared budget.
type Waiting connio.Waiting

// NewWaiting returns the memory account for a new connection's queued requests. Their memory counts
// against the broker's Config.MaxInFlight.
func (b *Broker) NewWaiting() *Waiting { return (*Waiting)(connio.NewWaiting(b.waiting)) }

// Requests runs one channel's requests in arrival order, on a goroutine that exists only while
// there is work. The connection's reader passes it the requests that must wait for the log. While
// it is busy, all later frames of the channel must go through it too, so that a publish never
// overtakes an earlier declare.
type Requests connio.Requests

// NewRequests returns an empty request queue whose goroutine is added to the wait group work. The
// memory of queued requests is charged to all, which the connection's channels share. If before is
// not nil, it is called ahead of each request and may block, for example until the client has read
// earlier answers.
func NewRequests(work *sync.WaitGroup, all *Waiting, before func()) *Requests {
	return (*Requests)(connio.NewRequests(work, (*connio.Waiting)(all), before))
}

func (r *Requests) impl() *connio.Requests { return (*connio.Requests)(r) }

// Busy reports whether a request is running or queued, in which case the next one must go through
// Do. Only the goroutine that calls Do may call it.
func (r *Requests) Busy() bool { return r.impl().Busy() }

// Rest waits until no request is running or queued. Only the goroutine that calls Do may call it.
func (r *Requests) Rest() { r.impl().Rest() }

// Do queues a request that retains the given bytes of memory. It blocks while too much is queued,
// so every request must return eventually, at the latest when the connection closes.
func (r *Requests) Do(bytes int, run func()) { r.impl().Do(bytes, run) }

// Completer receives the results of submitted commands. Complete is called in log order, from the
// goroutine that delivers all results, and must not block.
type Completer interface {
	Complete(token uint64, r fsm.Result)
}

// CompleterFunc adapts a function to the Completer interface.
type CompleterFunc func(fsm.Result)

// Complete calls f with the result.
func (f CompleterFunc) Complete(_ uint64, r fsm.Result) { f(r) }
