package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// controlChannel carries requests that do not belong to an application's Channel.
const controlChannel = 1

func controlHead(rid uint64) native.Head { return native.Head{RID: rid, Channel: controlChannel} }

// Limits on a connection's highest channel number and on the server addresses it remembers.
const (
	maxChannels = 2_047
	maxServers  = 64
)

// A Connection is a long-lived session with a Warren cluster, created by [Dial]. It keeps one
// network connection to the current leader and replaces it after a failure, until
// [Connection.Close] is called.
//
// A Connection is safe for concurrent use.
type Connection struct {
	o         options
	producer  []byte
	requester []byte          // the client ID in guards
	guarded   atomic.Uint64   // counts the guarded requests
	ctx       context.Context // cancelled by Close
	cancel    context.CancelCauseFunc
	wg        sync.WaitGroup // counts the goroutines of Connection.run, Consumer.release and Consumer.resumed
	requests  requests       // see Channel.Request; its goroutine also counts in wg

	mu             sync.Mutex // guards the fields below
	closing        bool       // once set, new publishes are rejected
	closed         bool       // once set, all new requests are rejected
	endErr         error      // why the connection ended without Close; wraps ErrClosed
	login          login      // starts as o.login; UpdateSecret changes it
	link           *link      // the current network connection, ready or not; nil while reconnecting
	ready          *link      // equals link once channels and consumers are restored on it; otherwise nil
	epoch          uint64
	guards         bool   // the cluster has reached native.GuardLevel
	lastRID        uint64 // last request ID given to a call; these are even, and those of publishes odd
	calls          map[uint64]*call
	settling       map[uint64]*settlement
	pub            window
	channels       map[uint32]*Channel
	dirty          []*Channel    // channels with unsent acks or nacks
	unsent         []*settlement // batches that take no more deliveries, and are not on a network connection
	session        session
	lostQueues     map[string]bool // see reportLoss
	lostDeliveries int
	topology       topology
	cluster        string
	servers        []string // node addresses: those passed to Dial, then discovered ones, oldest first
	numConfigured  int      // number of leading entries in servers that were passed to Dial
	members        []string // the members' addresses as the leader last reported them
	leaderHint     string   // leader address from the last redirect
	lastErr        error
	lockedSince    time.Time     // when the broker first refused to restore an object still in use; zero once ready
	blocked        string        // why the broker blocks publishes; "" if it does not
	changed        chan struct{} // closed and replaced when a new network connection is ready for requests
}

// Dial connects to the leader of a cluster. servers holds the native addresses (host:port, port
// 5670 by default) of one or more nodes; the other members are discovered from them.
//
// servers may instead hold one URL, such as warren://user:password@n1,n2:5671/vhost. The scheme
// warrens selects TLS. Options override what the URL says.
//
// Dial retries until it reaches the leader or ctx ends, in which case the error matches both
// [ErrNoLeader] and the context's error. It fails at once with an [*Error] if the broker rejects
// the credentials or the virtual host. It also fails at once if every address is malformed, another
// protocol's URL, an AMQP port or an HTTP port, or if a certificate or the use of TLS does not match.
//
// ctx only limits Dial itself. The connection reconnects on its own until [Connection.Close], or
// until its user loses access; see [Connection.Err].
func Dial(ctx context.Context, servers []string, opts ...Option) (*Connection, error) {
	if len(servers) == 0 {
		return nil, errors.New("dial: no servers given")
	}
	servers, opts, err := expandURL(servers, opts)
	if err != nil {
		return nil, err
	}
	c := &Connection{o: defaults(), calls: map[uint64]*call{}, settling: map[uint64]*settlement{},
		channels: map[uint32]*Channel{}, servers: slices.Clone(servers), numConfigured: len(servers), changed: make(chan struct{}), lastRID: 16}
	for _, opt := range opts {
		opt(&c.o)
	}
	c.login, c.requester = c.o.login, make([]byte, 16)
	rand.Read(c.requester)
	c.session.secret, c.session.resolved = []byte(rand.Text()), make(chan struct{})
	if c.o.deduplicate {
		c.producer = make([]byte, 16)
		rand.Read(c.producer)
	}
	c.pub.first, c.pub.progress = 1, make(chan struct{})
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	l, err := c.findLeader(ctx, "")
	if err != nil {
		c.cancel(ErrClosed)
		return nil, err
	}
	c.wg.Add(1)
	go c.run(l)
	if err := c.waitReady(ctx); err != nil {
		c.shutdown(err)
		return nil, err
	}
	return c, nil
}

func (c *Connection) waitReady(ctx context.Context) error {
	for {
		c.mu.Lock()
		ready, closed, changed := c.ready, c.closed, c.changed
		c.mu.Unlock()
		if closed {
			return c.Err()
		}
		if ready != nil {
			return nil
		}
		select {
		case <-changed:
		case <-c.ctx.Done():
		case <-ctx.Done():
			return c.noLeaderError(ctx)
		}
	}
}

func (c *Connection) noLeaderError(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastErr != nil {
		return fmt.Errorf("%w: %w (last error: %w)", ErrNoLeader, ctx.Err(), c.lastErr)
	}
	return fmt.Errorf("%w: %w", ErrNoLeader, ctx.Err())
}

// run is the supervisor goroutine. It serves a network connection until it fails, and then connects
// to the leader again.
func (c *Connection) run(l *link) {
	defer c.wg.Done()
	defer c.endSettlements()
	defer c.closeFormerSockets()
	shortLinks := 0 // number of consecutive network connections that lasted at most a second
	for {
		start := time.Now()
		c.serve(l)
		if c.ctx.Err() != nil {
			return
		}
		c.o.log.Warn("connection lost", "server", l.addr, "error", l.cause)
		shortLinks++
		if time.Since(start) > time.Second {
			shortLinks = 0
		}
		if shortLinks > 1 { // the first retry is immediate
			select {
			case <-time.After(min(c.o.backoffMin<<min(shortLinks-2, 10), c.o.backoffMax, fastRetry)):
			case <-c.ctx.Done():
				return
			}
		}
		var err error
		if l, err = c.findLeader(c.ctx, l.addr); err != nil {
			if c.ctx.Err() == nil {
				c.end(err)
			}
			return
		}
		c.o.log.Info("connected to the leader", "server", l.addr, "node", l.hello.NodeID)
	}
}

// serve starts the reader and writer of one network connection, restores the client's state on it
// and sends heartbeats. It returns when that network connection fails or c is closed.
func (c *Connection) serve(l *link) {
	c.mu.Lock()
	c.epoch++
	l.epoch = c.epoch
	c.link = l
	c.guards = c.guards || l.hello.FeatureLevel >= native.GuardLevel
	c.blocked = l.blocked
	lost := c.beginResume(l)
	c.mu.Unlock()
	if lost {
		c.resolve(l, nil, nil)
	}
	l.wg.Add(2)
	go c.read(l)
	go c.write(l)
	interval := time.Duration(l.hello.Heartbeat) * time.Second
	if interval == 0 {
		interval = math.MaxInt64
	}
	tick := time.NewTicker(max(interval/4, 1))
	defer tick.Stop()
	restored, lastTick := c.restore(l), time.Now()
	for alive := true; alive; {
		select {
		case <-l.dead:
			alive = false
		case <-c.ctx.Done():
			l.fail(ErrClosed)
		case err := <-restored:
			restored = nil
			if err != nil {
				l.fail(err)
				break
			}
			c.reportLoss(l)
			c.markReady(l)
		case <-tick.C:
			// After a pause of this process, the reader may not have seen its data yet.
			paused := time.Since(lastTick) > interval
			lastTick = time.Now()
			if silence := l.silence(); silence > 2*interval && !paused {
				l.silentFor = silence
				l.fail(fmt.Errorf("heartbeat timeout: no data from %s for %v", l.addr, 2*interval))
			} else if l.age()-l.lastSent.Load() >= int64(interval/2) {
				c.mu.Lock()
				l.out = native.Append(l.out, &native.Heartbeat{})
				c.mu.Unlock()
				l.signal()
			}
		}
	}
	ignoresDeadlines := time.AfterFunc(closeTimeout, func() { l.conn.Close() }) // as one from WithDialer may
	l.wg.Wait()
	ignoresDeadlines.Stop()
	c.keepSocket(l)
	c.linkLost(l)
}

// markReady sends the requests that were waiting for a network connection, and lets new requests be
// sent directly on l.
func (c *Connection) markReady(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.nextSeq = c.pub.first
	c.sendWaiting(l)
	c.ready = l
	c.lockedSince = time.Time{}
	c.lastErr = nil
	close(c.changed)
	c.changed = make(chan struct{})
}

// linkLost cleans up after the network connection l has ended. It fails the requests that cannot be
// resent safely, and keeps the rest to resend after reconnecting.
func (c *Connection) linkLost(l *link) {
	c.mu.Lock()
	c.link, c.ready = nil, nil
	c.blocked = ""
	c.lastErr = l.cause
	c.pub.inFlightBytes, c.pub.paused = 0, false
	for _, f := range c.pub.ring {
		if f != nil {
			f.next = 0
		}
	}
	for rid, k := range c.calls {
		k.next = 0
		switch {
		case len(k.settles) > 0: // see resolveTransactions
		case k.onlyEpoch != 0 && k.sentEpoch == 0:
			delete(c.calls, rid)
			k.finish(nil, ErrStaleDelivery)
		case k.restoring || k.noRetry && k.sentEpoch != 0:
			delete(c.calls, rid)
			c.outcomeUnknown(k)
			k.finish(nil, k.interrupted(l))
		case k.keepsDisconnecting(l):
			delete(c.calls, rid)
			k.finish(nil, errDisconnects)
		}
	}
	c.suspend(l)
	c.pub.wakeWaiters()
	consumers := c.consumers()
	c.pub.failSent(fmt.Errorf("%w: %w", ErrOutcomeUnknown, l.cause), c.o.deduplicate)
	c.admitWaiters()
	c.mu.Unlock()
	for _, consumer := range consumers {
		consumer.disconnected()
	}
	if !l.hello.Resumes {
		c.resolve(nil, nil, nil)
	}
}

// consumers returns the consumers of all channels. The caller holds mu.
func (c *Connection) consumers() (all []*Consumer) {
	for _, ch := range c.channels {
		all = slices.AppendSeq(all, maps.Values(ch.consumers))
	}
	return all
}

// Close shuts the connection down gracefully. It rejects new publishes, cancels all consumers, and
// waits until pending publishes are confirmed and pending acknowledgements are answered. Deliveries
// that have already arrived can still be acknowledged during that wait. Close then returns the
// unacknowledged messages to their queues, closes the network connection and waits for the
// connection's goroutines to exit. A message that the application has not received uses no attempt.
//
// While no leader is reachable, the wait for confirms lasts until ctx ends, so pass a context with
// a deadline. If ctx ends first, Close still closes the connection, within a second, and returns an
// error that wraps the context's. Unconfirmed publishes then fail with [ErrClosed], although they
// may have taken effect.
//
// Close also returns an error if a publish of [Channel.PublishAsync] has failed and [Confirm.Wait]
// has not returned that failure. Calling Close again returns nil.
func (c *Connection) Close(ctx context.Context) error {
	c.mu.Lock()
	c.closing = true
	c.admitWaiters()
	consumers := c.consumers()
	c.mu.Unlock()
	for _, s := range consumers {
		s.abandon() // otherwise acks of new deliveries could prolong the wait below forever
		if s.autoAck {
			s.end(ErrClosed)
		}
	}
	err := c.pub.drain(ctx, c)
	c.mu.Lock()
	err = errors.Join(err, c.pub.unread.report())
	c.mu.Unlock()
	c.closeChannels(consumers)
	c.shutdown(ErrClosed)
	for _, s := range consumers {
		s.end(ErrClosed)
	}
	return err
}

func (c *Connection) shutdown(cause error) {
	c.mu.Lock()
	c.closing, c.closed = true, true
	c.mu.Unlock()
	c.cancel(cause)
	c.wg.Wait()
	c.failPending()
}

// end closes the connection because the cluster refuses it. The supervisor goroutine calls it while
// there is no network connection.
func (c *Connection) end(cause error) {
	c.o.log.Error("connection ended: access was refused", "error", cause)
	c.mu.Lock()
	c.closing, c.closed = true, true
	c.endErr = fmt.Errorf("%w: %w", ErrClosed, cause)
	c.mu.Unlock()
	c.cancel(cause)
	c.failPending()
}

// failPending fails the requests, publishes and consumers of a closed connection.
func (c *Connection) failPending() {
	c.mu.Lock()
	err, consumers := c.closedError(), c.consumers()
	c.channels = map[uint32]*Channel{}
	for rid, k := range c.calls {
		delete(c.calls, rid)
		k.finish(nil, err)
	}
	c.pub.failAll(err)
	c.mu.Unlock()
	for _, consumer := range consumers {
		consumer.end(err)
	}
}

// closedError returns the error for a request on a closed connection. The caller holds mu.
func (c *Connection) closedError() error {
	if c.endErr != nil {
		return c.endErr
	}
	return ErrClosed
}

// Err returns nil while the connection is open or reconnecting, and [ErrClosed] after
// [Connection.Close]. It does not block.
//
// A connection also ends if the cluster refuses it on reconnecting, because its user was deleted,
// its password or token is no longer valid, or it has lost access to the virtual host. Err, and all
// pending and later requests, then return an error that matches both ErrClosed and the broker's
// [*Error].
func (c *Connection) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		return nil
	}
	return c.closedError()
}

// Leader returns the address of the node that the connection currently uses, or "" while it is
// reconnecting or closed. It does not block.
func (c *Connection) Leader() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ready == nil {
		return ""
	}
	return c.ready.addr
}
