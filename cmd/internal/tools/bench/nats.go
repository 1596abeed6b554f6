package bench

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// NATS drives NATS JetStream through its official Go client. A queue maps to a work-queue stream,
// and a fanout exchange to one stream with a consumer per queue.
type NATS struct {
	Servers  []string // HOST:PORT; connections are spread over them
	Replicas int      // replicas per stream

	opened atomic.Int64 // number of connections opened, which selects the next server
	fanOut string       // stream shared by all queues, or ""; set by Declare
	// prefetch is the total prefetch of each queue's consumers. It needs no lock, because Declare
	// and Consumer are called sequentially.
	prefetch map[string]int
}

const (
	// natsAckWait is the time after which an unacknowledged message is redelivered. The server's
	// default of 30 s is longer than a run waits for its last messages.
	natsAckWait = 5 * time.Second
	// natsRequestTimeout is the time after which a request is retried. Without a leader, JetStream
	// does not respond at all.
	natsRequestTimeout = time.Second
	// natsNoPeers is the error code returned while JetStream knows too few servers.
	natsNoPeers = 10005
)

// open connects to a server, retrying until the context is cancelled. Each call starts at the next
// server. The client reconnects by itself afterwards.
func (n *NATS) open(ctx context.Context, name string, o ...jetstream.JetStreamOpt) (*nats.Conn, jetstream.JetStream, error) {
	first := int(n.opened.Add(1)-1) % len(n.Servers)
	servers := strings.Join(append(n.Servers[first:len(n.Servers):len(n.Servers)], n.Servers[:first]...), ",")
	for {
		conn, err := nats.Connect(servers, nats.Name(name), nats.DontRandomize(), nats.Timeout(natsRequestTimeout), nats.MaxReconnects(-1),
			nats.ReconnectWait(redialPause), nats.ReconnectJitter(redialPause, 0),
			// Do not print asynchronous errors: the affected messages fail or are redelivered.
			nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		if err == nil {
			js, err := jetstream.New(conn, o...)
			return conn, js, err
		}
		if ctx.Err() != nil {
			return nil, nil, errors.Join(ctx.Err(), err)
		}
		poll.Sleep(ctx, redialPause)
	}
}

// control runs call on a temporary connection, and retries it until JetStream is ready.
func (n *NATS) control(ctx context.Context, call func(context.Context, jetstream.JetStream) error) error {
	conn, js, err := n.open(ctx, "warren bench control")
	if err != nil {
		return err
	}
	defer conn.Close()
	return retryUntilReady(ctx, func(ctx context.Context) error { return call(ctx, js) })
}

// retryUntilReady retries a request while JetStream has no leader or does not respond.
func retryUntilReady(ctx context.Context, request func(context.Context) error) error {
	for {
		answering, cancel := context.WithTimeout(ctx, natsRequestTimeout)
		err := request(answering)
		cancel()
		var refusal *jetstream.APIError
		refused := errors.As(err, &refusal) && refusal.Code != 503 && refusal.ErrorCode != natsNoPeers
		if err == nil || refused || ctx.Err() != nil {
			return err
		}
		poll.Sleep(ctx, redialPause)
	}
}

// Leader returns the name of the server that leads the stream of a queue.
func (n *NATS) Leader(ctx context.Context, queue string) (name string, err error) {
	err = n.control(ctx, func(ctx context.Context, js jetstream.JetStream) error {
		stream, err := js.Stream(ctx, queue)
		if err == nil && stream.CachedInfo().Cluster != nil {
			name = stream.CachedInfo().Cluster.Leader
		}
		return err
	})
	return name, err
}

// Ready waits until the cluster can create streams.
func (n *NATS) Ready(ctx context.Context) error {
	probe := Topology{Queues: []string{"warren-bench-probe"}}
	if err := n.Declare(ctx, probe); err != nil {
		return err
	}
	return n.Delete(ctx, probe)
}

// Declare implements Protocol.
func (n *NATS) Declare(ctx context.Context, t Topology) error {
	n.prefetch = make(map[string]int)
	if n.fanOut = t.Exchange; n.fanOut != "" {
		return n.createStream(ctx, t.Exchange, jetstream.InterestPolicy, t.Queues)
	}
	for _, queue := range t.Queues {
		if err := n.createStream(ctx, queue, jetstream.WorkQueuePolicy, []string{queue}); err != nil {
			return err
		}
	}
	return nil
}

// createStream creates a stream with the given retention policy and consumers.
func (n *NATS) createStream(ctx context.Context, stream string, retention jetstream.RetentionPolicy, consumers []string) error {
	err := n.control(ctx, func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{stream}, Retention: retention,
			Storage: jetstream.FileStorage, Replicas: n.Replicas})
		return err
	})
	for _, consumer := range consumers {
		if err == nil {
			err = n.control(ctx, func(ctx context.Context, js jetstream.JetStream) error {
				_, err := js.CreatePushConsumer(ctx, stream, natsQueue(consumer, 1))
				return err
			})
		}
	}
	return err
}

// natsQueue configures a push consumer that distributes its messages among its subscribers.
func natsQueue(name string, prefetch int) jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{Durable: name, DeliverSubject: "deliver." + name, DeliverGroup: name,
		AckPolicy: jetstream.AckExplicitPolicy, AckWait: natsAckWait, MaxAckPending: prefetch}
}

// Delete implements Protocol.
func (n *NATS) Delete(ctx context.Context, t Topology) error {
	streams := t.Queues
	if t.Exchange != "" {
		streams = []string{t.Exchange}
	}
	var failed error
	for _, stream := range streams {
		failed = errors.Join(failed, n.control(ctx, func(ctx context.Context, js jetstream.JetStream) error {
			return js.DeleteStream(ctx, stream)
		}))
	}
	return failed
}
