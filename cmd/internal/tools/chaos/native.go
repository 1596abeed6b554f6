package chaos

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/fsm"
)

// startNative starts the native clients whose sessions must survive leader changes. It returns nil
// if the cluster cannot reach their feature level. Otherwise the caller must stop the workload.
func (r *run) startNative(ctx context.Context) (*amqpcheck.NativeWorkload, error) {
	if ok, err := r.cluster.awaitFeatureLevel(ctx, fsm.LevelClients); err != nil || !ok {
		return nil, err
	}
	pace := min(max(20/r.Rate, 0.005), 0.2) // seconds; 20 ms at the default rate
	return amqpcheck.StartNative(amqpcheck.NativeConfig{Servers: r.cluster.servers(), Options: r.cluster.access.Options(),
		Seed: r.Seed, History: r.history, Pace: time.Duration(pace * float64(time.Second)), Patience: answerTimeout,
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return r.cluster.net.Dial(ctx, "tcp", address)
		}}), nil
}

// judgeNative runs the checks of the finished native clients, after judgeConnections.
func (r *run) judgeNative() {
	if r.resuming != nil {
		result := r.resuming.Check(r.cluster.faults.ForNative(len(r.cluster.nodes), r.begin))
		r.survival.Native = &result
	}
}
