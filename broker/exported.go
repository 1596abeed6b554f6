package broker

import (
	"net"
	"sync"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// This file declares the public types that are implemented by, or have a counterpart in, an
// internal package.

// Outgoing is a connection's output buffer. Any goroutine may append to it. Its method Run writes
// everything that has accumulated in as few calls as possible, without waiting for more.
type Outgoing = connio.Outgoing

// Pending produces frames just before a write, so that events that accumulate meanwhile, such as a
// channel's confirms, can be coalesced.
type Pending = connio.Pending

// NewOutgoing returns an empty output buffer for conn. If drained is not nil, Run calls it without
// locks when the buffer becomes writable again.
func NewOutgoing(conn net.Conn, drained func()) *Outgoing {
	return connio.NewOutgoing(conn, nil, drained)
}

// NewOutgoing is like the function NewOutgoing, but charges the buffer to the broker's
// Config.MaxInFlight.
func (b *Broker) NewOutgoing(conn net.Conn, drained func()) *Outgoing {
	return connio.NewOutgoing(conn, b.outgoing, drained)
}

// Waiting accounts for the memory of the queued requests on all channels of a connection. The zero
// value is empty and is not charged to a shared budget.
type Waiting = connio.Waiting

// NewWaiting returns the memory account for a new connection's queued requests. Their memory counts
// against the broker's Config.MaxInFlight.
func (b *Broker) NewWaiting() *Waiting { return connio.NewWaiting(b.waiting) }

// Requests runs one channel's requests in arrival order, on a goroutine that exists only while
// there is work. While it is busy, all later frames of the channel must go through it too, so that
// a publish never overtakes an earlier declare.
type Requests = connio.Requests

// NewRequests returns an empty request queue whose goroutine is added to the wait group work. The
// memory of queued requests is charged to all, which the connection's channels share. If before is
// not nil, it is called ahead of each request and may block, for example until the client has read
// earlier answers.
func NewRequests(work *sync.WaitGroup, all *Waiting, before func()) *Requests {
	return connio.NewRequests(work, all, before)
}

// Completer receives the results of submitted commands. Complete is called in log order, from the
// goroutine that delivers all results, and must not block.
type Completer interface {
	Complete(token uint64, r fsm.Result)
}

// CompleterFunc adapts a function to the Completer interface.
type CompleterFunc func(fsm.Result)

// Complete calls f with the result.
func (f CompleterFunc) Complete(_ uint64, r fsm.Result) { f(r) }
