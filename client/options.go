package client

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"
)

type options struct {
	vhost          string
	login          login
	tls            *tls.Config // nil for plain text
	sessions       tls.ClientSessionCache
	name           string
	heartbeat      time.Duration
	dial           func(ctx context.Context, addr string) (net.Conn, error)
	log            *slog.Logger
	onLoss         func(Loss) // nil without WithLossHandler
	windowCount    int
	windowBytes    int
	backoffMin     time.Duration
	backoffMax     time.Duration
	jitter         float64
	deduplicate    bool
	connectTimeout time.Duration
}

// Default values and upper limits of the client's settings.
const (
	DefaultHeartbeat      = time.Second           // see WithHeartbeat
	DefaultWindowCount    = 16_384                // unconfirmed publishes; see WithPublishWindow
	DefaultWindowBytes    = 32 << 20              // bytes of unconfirmed publishes
	MaxWindowCount        = 65_535                // limited by the broker's deduplication window
	DefaultPrefetch       = 256                   // unacknowledged deliveries; see Channel.Qos
	MaxPrefetch           = 65_535                // largest prefetch that Channel.Qos accepts
	DefaultBackoffMin     = 20 * time.Millisecond // see WithReconnect
	DefaultBackoffMax     = 2 * time.Second       // see WithReconnect
	DefaultConnectTimeout = 2 * time.Second       // for dialing one node and the handshake, in Dial
)

// noLogger is the logger of a connection without WithLogger.
var noLogger = slog.New(slog.DiscardHandler)

func defaults() options {
	return options{
		vhost: "/", login: login{mechanism: "ANONYMOUS"}, heartbeat: DefaultHeartbeat,
		dial:        dialTCP,
		log:         noLogger,
		windowCount: DefaultWindowCount, windowBytes: DefaultWindowBytes,
		backoffMin: DefaultBackoffMin, backoffMax: DefaultBackoffMax, jitter: 0.3,
		deduplicate: true, connectTimeout: DefaultConnectTimeout,
	}
}

// An Option configures [Dial] or [StatusOf].
type Option func(*options)

// WithVhost selects the virtual host. The default is "/".
func WithVhost(name string) Option { return func(o *options) { o.vhost = name } }

// WithHeartbeat sets the heartbeat interval, rounded up to whole seconds. If no data arrives for
// two intervals, the client reconnects. The leader keeps the session of a silent client for two
// intervals, and at least 15 s. Zero disables heartbeats. The default is [DefaultHeartbeat].
func WithHeartbeat(d time.Duration) Option { return func(o *options) { o.heartbeat = d } }

// WithDialer sets the function that opens network connections, for example to use a proxy or an
// in-memory network. It is called concurrently, and also with the addresses of discovered members.
// The default dials TCP.
func WithDialer(dial func(ctx context.Context, addr string) (net.Conn, error)) Option {
	return func(o *options) { o.dial = dial }
}

// WithLogger sets the logger for reconnections, alarms, topology that could not be restored, and
// handler failures. By default only handler panics and each [Loss] are logged, to [slog.Default].
func WithLogger(log *slog.Logger) Option { return func(o *options) { o.log = log } }

// WithName sets the client name that the broker shows in connection listings.
func WithName(name string) Option { return func(o *options) { o.name = name } }

// WithPublishWindow limits the number and total size of the connection's unconfirmed publishes. A
// publish that would exceed either limit waits. A message larger than bytes is sent once no other
// is unconfirmed. count is capped at [MaxWindowCount]. The defaults are [DefaultWindowCount] and
// [DefaultWindowBytes].
//
// Whatever the window, only about 3 MiB is in flight to the broker at a time, so that
// acknowledgements still get through while publishing is blocked.
func WithPublishWindow(count, bytes int) Option {
	return func(o *options) { o.windowCount, o.windowBytes = min(max(count, 1), MaxWindowCount), max(bytes, 1) }
}

// WithReconnect sets the backoff between attempts to find the leader. The delay starts at first and
// doubles up to limit, and each delay varies randomly by up to the fraction jitter. The defaults
// are [DefaultBackoffMin], [DefaultBackoffMax] and 0.3.
//
// The first attempt is immediate. To keep failover fast, the delay is capped at 100 ms for the
// first second, and for the first ten seconds while nodes respond but none is the leader. After
// that it is capped at 250 ms while nodes respond, if the connection has consumers or deliveries.
func WithReconnect(first, limit time.Duration, jitter float64) Option {
	return func(o *options) { o.backoffMin, o.backoffMax, o.jitter = first, limit, jitter }
}

// WithoutDeduplication publishes without a producer ID, so the broker cannot detect duplicates.
// Publishes that are sent but unconfirmed when the network connection is lost then fail with
// [ErrOutcomeUnknown] instead of being resent.
func WithoutDeduplication() Option { return func(o *options) { o.deduplicate = false } }
