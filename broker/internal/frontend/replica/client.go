package replica

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/fsm"
)

// memberLease is how long a group's member reads after it has asked the leader. A new leader waits
// longer for a silent node before it activates another member.
const memberLease = 250 * time.Millisecond

// Client is what the readers of one connection share. Safe for concurrent use.
//
// The log and the leader's messages reach a node separately, so its replica can have messages that follow
// the end of a subscription before the node hears of that end. The log itself shows when that is
// possible: the term or a permission has changed, or the session has lost its record. A reader then waits
// for a proof, which is the leader's answer to a question that was sent later.
type Client struct {
	streams *Streams
	session Session

	reading  chan struct{} // has an element during a read, so that the next one sees the output of the last
	asking   chan struct{} // has an element while the leader is asked
	asked    atomic.Uint64 // number of questions
	proof    atomic.Pointer[proof]
	renewing atomic.Bool
}

// Session holds the dependencies of a Client.
type Session struct {
	ID     fsm.Session
	Vhost  string
	Budget *connio.Budget // covers the reads
	Go     func(func())   // starts a goroutine that the connection waits for
	// Check has the leader confirm its leadership, after its earlier messages to the session. If access may
	// have changed, the leader first applies every entry that any node has applied, and checks each
	// subscription that exists at the call. Check ends the context of those that may not continue.
	Check func(ctx context.Context, changed bool) error
}

// proof describes a call of Session.Check that has succeeded.
type proof struct {
	number  uint64 // see Client.asked
	version uint64 // Machine.AccessVersion before the call
	asked   time.Time
}

// NewClient returns the Client of a session.
func (s *Streams) NewClient(session Session) *Client {
	c := &Client{streams: s, session: session, reading: make(chan struct{}, 1), asking: make(chan struct{}, 1)}
	c.proof.Store(new(proof))
	return c
}

// admits reports whether the last proof covers all that the replica now holds, for a reader that has
// started after the given number of questions.
func (c *Client) admits(since uint64, member bool) bool {
	p := c.proof.Load()
	version, recorded := c.streams.env.Machine.AccessVersion(c.session.ID)
	return p.number > since && p.version == version && recorded && (!member || time.Since(p.asked) < memberLease)
}

// prove returns once the leader has answered a question that was sent after the call. Unless it fails,
// a reader whose context continues may deliver what the replica held at the call.
func (c *Client) prove(ctx context.Context) error {
	since := c.asked.Load()
	if !fairshare.Acquire(ctx, c.asking) {
		return ctx.Err()
	}
	defer func() { <-c.asking }()
	last := c.proof.Load()
	if last.number > since {
		return nil
	}
	next := &proof{number: c.asked.Add(1), asked: time.Now()}
	next.version, _ = c.streams.env.Machine.AccessVersion(c.session.ID)
	if err := c.session.Check(ctx, next.version != last.version); err != nil {
		return err
	}
	c.proof.Store(next)
	return nil
}

// renewLease asks the leader in the background once half of the lease has passed, so that a member that
// keeps reading never waits.
func (c *Client) renewLease(ctx context.Context) {
	if time.Since(c.proof.Load().asked) > memberLease/2 && !c.renewing.Swap(true) {
		c.session.Go(func() {
			defer c.renewing.Store(false)
			_ = c.prove(ctx) // the member asks again when the lease ends
		})
	}
}
