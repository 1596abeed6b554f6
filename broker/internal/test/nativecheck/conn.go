package nativecheck

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/warrenmq/warren/client"
)

const (
	readyPoll  = 10 * time.Millisecond // between checks whether a connection is ready again
	retryPause = 50 * time.Millisecond // before a failed dial or declaration is repeated
)

// conn is a client's connection with one channel. It is also the connection's log handler, because
// only the log tells when a network connection breaks.
type conn struct {
	*client.Channel
	w       *Workload
	session *session
	client  *client.Connection
	broke   chan struct{} // capacity 1; an outage has begun
	unwatch func()        // stops watch, and waits for it
}

// connect dials until it succeeds, or returns nil when ctx ends.
func (w *Workload) connect(ctx context.Context, name, host, queue string) *conn {
	c := &conn{w: w, session: w.ledger.open(name, host, queue), broke: make(chan struct{}, 1)}
	options := append(slices.Clone(w.config.Options), client.WithName(name), client.WithLogger(slog.New(c)),
		client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return w.dial(ctx, host, address)
		}),
		client.WithLossHandler(func(l client.Loss) {
			w.config.History.Note("%s reports a loss: %+v", name, l)
			w.ledger.lost(c.session, l)
		}))
	if !retry(ctx, func() (err error) { c.client, err = client.Dial(ctx, w.config.Servers, options...); return err }) {
		w.ledger.endOutage(c.session)
		return nil
	}
	watching, stop := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() { c.watch(watching); close(stopped) }()
	c.unwatch = func() { stop(); <-stopped }
	if !retry(ctx, func() (err error) { c.Channel, err = c.client.Channel(ctx); return err }) {
		c.close()
		return nil
	}
	return c
}

// watch ends each outage once the connection is ready.
func (c *conn) watch(ctx context.Context) {
	for {
		select {
		case <-c.broke:
		case <-ctx.Done():
			return
		}
		if poll(ctx, readyPoll, c.isReady) {
			c.w.ledger.endOutage(c.session)
		}
	}
}

func (c *conn) isReady() bool { return c.client.Leader() != "" }

func (c *conn) close() {
	ctx, cancel := context.WithTimeout(c.w.running, c.w.config.Patience)
	defer cancel()
	began, node := time.Now(), slices.Index(c.w.config.Servers, c.client.Leader())
	c.w.report(c.session.name+" could not close its connection", c.client.Close(ctx))
	c.unwatch()
	c.w.ledger.closed(c.session, node, began)
	c.w.config.History.Note("%s has closed its connection", c.session.name)
}

func (c *conn) Enabled(context.Context, slog.Level) bool { return true }
func (c *conn) WithAttrs([]slog.Attr) slog.Handler       { return c }
func (c *conn) WithGroup(string) slog.Handler            { return c }

func (c *conn) Handle(_ context.Context, r slog.Record) error {
	attrs := map[string]string{}
	r.Attrs(func(a slog.Attr) bool { attrs[a.Key] = a.Value.String(); return true })
	c.w.config.History.Note("%s logs: %s %v", c.session.name, r.Message, attrs)
	if r.Message == "connection lost" &&
		c.w.ledger.broke(c.session, slices.Index(c.w.config.Servers, attrs["server"]), attrs["error"]) {
		select {
		case c.broke <- struct{}{}:
		default:
		}
	}
	return nil
}

// retry repeats an operation until it succeeds, or returns false when ctx ends.
func retry(ctx context.Context, operation func() error) bool {
	return poll(ctx, retryPause, func() bool { return operation() == nil })
}

// poll waits for a condition, or returns false when ctx ends.
func poll(ctx context.Context, interval time.Duration, condition func() bool) bool {
	for !condition() {
		if !sleep(ctx, interval) {
			return false
		}
	}
	return true
}

// sleep reports whether ctx is still running afterwards.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
