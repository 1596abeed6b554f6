package main

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// pauseLoad puts a publisher and a consumer on each of two nodes. Each client sees a message every
// 2 ms, which is the resolution of the gaps.
var pauseLoad = bench.Load{Publishers: 2, Consumers: 2, Queues: 1, Size: 256, Window: 1000, Prefetch: 500, Rate: 1000,
	KillLeader: true}

// measurePause measures the longest gaps that clients on the followers see when the leader is
// killed, and when Warren transfers the leadership. Clients that are disconnected reconnect at once.
func measurePause(ctx context.Context, s settings, t *table) error {
	return onRunningClusters(ctx, s, func(c cluster) error {
		figures, err := pauseDuring(ctx, c, s.duration, c.Kill)
		if err != nil {
			return err
		}
		t.add("kill -9", c.name, figures...)
		if err := c.Recover(ctx, mainQueue); err != nil || c.name == rabbitMQ {
			return err
		}
		figures, err = pauseDuring(ctx, c, s.duration, func(leader int) error { return c.Transfer(ctx, (leader+1)%len(c.AMQP)) })
		if err == nil {
			t.add("transfer", c.name, figures...)
		}
		return err
	})
}

// pauseDuring runs pauseLoad on the followers, and calls change halfway through.
func pauseDuring(ctx context.Context, c cluster, d time.Duration, change func(leader int) error) ([]figure, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	r, err := bench.Run(ctx, bench.Options{Load: pauseLoad, Duration: d, Queue: mainQueue, Timeout: requestTimeout,
		Protocol: c.driver(onFollowers, leader), Cluster: leaderChange{c.Cluster, func() error { return change(leader) }}})
	if err = errors.Join(err, r.Failure()); err != nil {
		return nil, err
	}
	return []figure{
		{"confirm gap, ms", r.PublisherGapMS},
		{"delivery gap, ms", r.ConsumerGapMS},
		{"connections kept of 4", float64(pauseLoad.Publishers + pauseLoad.Consumers - *r.Disconnected)},
		{"duplicates", float64(r.Duplicated)},
	}, nil
}

// leaderChange is a cluster in which a run calls change instead of killing the leader.
type leaderChange struct {
	bench.Cluster
	change func() error
}

func (l leaderChange) Leader(context.Context, string) (func() error, error) { return l.change, nil }
