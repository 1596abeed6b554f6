package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// restartTimeout bounds the time from restarting a cluster to its first delivery.
const restartTimeout = 5 * time.Minute

// prepareKill returns a function that waits for half of the publishing phase and then kills the
// queue's leader. Unless Load.KillLeader is set, the function does nothing.
func (r *run) prepareKill(ctx context.Context) (func(), error) {
	if !r.o.KillLeader {
		return func() {}, nil
	}
	finding, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	kill, err := r.o.Cluster.Leader(finding, r.topology.Queues[0])
	return func() {
		poll.Sleep(r.publishing, r.o.Duration/2)
		if err := kill(); err != nil {
			r.fail(err)
		}
	}, err
}

// restart publishes a backlog, restarts all nodes and waits for the first delivery.
func (r *run) restart(ctx context.Context, result *Result) error {
	publishers, err := r.openPublishers(ctx)
	if err != nil {
		return err
	}
	before, began := r.sampleUsage(), r.now()
	r.publishBacklog(ctx, publishers, result)
	result.Servers = r.serverUsage(before, r.sampleUsage(), time.Duration(r.now()-began))
	stopped, err := r.o.Cluster.Restart()
	if err != nil {
		return err
	}
	limit, cancel := context.WithTimeout(ctx, restartTimeout)
	defer cancel()
	if err := r.awaitFirstMessage(limit); err != nil {
		return fmt.Errorf("no message within %v of the restart: %w", restartTimeout, err)
	}
	result.RestartMS = float64(time.Since(stopped).Microseconds()) / 1e3
	return nil
}

// awaitFirstMessage consumes one message of this run, reconnecting as often as necessary.
func (r *run) awaitFirstMessage(ctx context.Context) error {
	for {
		c, err := r.o.Protocol.Consumer(ctx, "warren bench consumer", r.topology.Queues[0], 1)
		if err == nil {
			consuming, cancel := context.WithCancel(ctx)
			received := false
			err = c.Consume(consuming, func(body []byte, _ bool) {
				if s, ok := ledger.Read(body); ok && s.Run == r.id {
					received = true
					cancel()
				}
			})
			cancel()
			r.close(c)
			if received {
				return nil
			}
		}
		if ctx.Err() != nil {
			return err
		}
		poll.Sleep(ctx, redialPause)
	}
}
