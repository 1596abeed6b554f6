package chaos

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/fsm"
)

// maxFreeze is the longest silence through which a native client must keep its session.
const maxFreeze = 10 * time.Second

// startNative starts the native clients whose sessions must survive leader changes. It returns nil
// if the cluster cannot reach the highest feature level. Otherwise the caller must stop the workload.
func (r *run) startNative(ctx context.Context) (*amqpcheck.NativeWorkload, error) {
	if ok, err := r.cluster.awaitFeatureLevel(ctx, fsm.MaxFeatureLevel()); err != nil || !ok {
		return nil, err
	}
	pace := min(max(20/r.Rate, 0.005), 0.2) // seconds; 20 ms at the default rate
	return amqpcheck.StartNative(amqpcheck.NativeConfig{Servers: r.cluster.servers(), Options: r.cluster.access.Options(),
		Seed: r.Seed, History: r.history, Pace: time.Duration(pace * float64(time.Second)), Patience: answerTimeout,
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return r.cluster.net.Dial(ctx, "tcp", address)
		}}), nil
}

// freezeClients silences some native clients. One time in three, the leader changes meanwhile, and
// again as they return.
func (inj *injector) freezeClients(ctx context.Context, node int) error {
	if inj.freeze == nil {
		return nil
	}
	inj.startBurst(ctx)
	frozen, cancel := context.WithTimeout(ctx, inj.randomDuration(time.Second, maxFreeze))
	defer cancel()
	thaw := inj.freeze()
	var thawing sync.WaitGroup
	defer thawing.Wait()
	thawing.Go(func() {
		<-frozen.Done()
		thaw()
	})
	if inj.rand.IntN(3) > 0 {
		return nil
	}
	err := inj.transfer(frozen, node)
	<-frozen.Done()
	return errors.Join(err, inj.repeatTransfer(ctx, node))
}

// judgeNative runs the checks of the finished native clients, after judgeConnections.
func (r *run) judgeNative() {
	if r.resuming != nil {
		result := r.resuming.Check(r.cluster.faults.ForNative(len(r.cluster.nodes), r.begin))
		r.survival.Native = &result
	}
}
