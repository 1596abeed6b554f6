package chaos

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/fsm"
)

// startStreamProtocol returns nil if the cluster cannot reach fsm.LevelStreamProtocol. Otherwise the
// caller must stop the workload.
func (r *run) startStreamProtocol(ctx context.Context) (*amqpcheck.StreamProtocolWorkload, error) {
	if ok, err := r.cluster.awaitFeatureLevel(ctx, fsm.LevelStreamProtocol); err != nil || !ok {
		return nil, err
	}
	user, password := r.cluster.access.Credentials()
	pace := min(max(50/r.Rate, 0.005), 0.25) // seconds; 50 ms at the default rate
	return amqpcheck.StartStreamProtocol(ctx, amqpcheck.StreamProtocolConfig{Nodes: len(r.cluster.nodes), User: user, Password: password,
		Seed: r.Seed, History: r.history, Pace: time.Duration(pace * float64(time.Second)), Patience: answerTimeout,
		Dial: func(ctx context.Context, _ string, node int) (net.Conn, error) {
			reach := r.cluster.net.Reach(node)
			return r.cluster.dialEither(ctx, reach.Stream, reach.Streams)
		}})
}

// finishStreamProtocol runs the final checks of the stream protocol's clients, and returns their
// connections.
func (r *run) finishStreamProtocol() []amqpcheck.Connection {
	if r.streamProtocol == nil {
		return nil
	}
	result := r.streamProtocol.Finish()
	r.logf("stream protocol: checked %d messages, %d repeated publishes, %d activations in a group and %d replaced streams; "+
		"faults repeated %d deliveries", result.Messages, result.Resent, result.Handovers, result.Replaced, result.Repeated)
	return amqpcheck.StreamProtocolConnections(result)
}
