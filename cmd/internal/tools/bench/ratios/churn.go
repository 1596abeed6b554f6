package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// churnClients lists the numbers of clients that connect concurrently.
var churnClients = []int{1, 32}

// settleTime is how long the nodes get to finish work that closed connections left behind. Its CPU
// time belongs to the sample, and would disturb the next one.
const settleTime = 200 * time.Millisecond

// measureChurn measures how often clients can connect, open a channel and close the connection.
func measureChurn(ctx context.Context, s settings, t *table) error {
	return onRunningClusters(ctx, s, func(c cluster) error {
		leader, err := c.leader(ctx)
		if err != nil {
			return err
		}
		for _, clients := range churnClients {
			for _, p := range s.placements {
				figures, err := churn(ctx, c.driver(p, leader), c.Processes(), clients, s.duration)
				if err != nil {
					return err
				}
				t.add(fmt.Sprintf("%d at a time %s", clients, p), c.name, figures...)
			}
		}
		return nil
	})
}

func churn(ctx context.Context, driver bench.Connector, servers []int, clients int, d time.Duration) ([]figure, error) {
	ctx, cancel := context.WithTimeout(ctx, d+requestTimeout)
	defer cancel()
	var connections atomic.Int64
	before, errBefore := usage.Of(servers)
	begin := time.Now()
	err := bench.InParallel(clients, clients, func(client int) error {
		for node := client; ; node++ {
			disconnect, err := driver.Connect(ctx, "ratios", node)
			if err != nil {
				return err
			}
			disconnect()
			connections.Add(1)
			if time.Since(begin) >= d {
				return nil
			}
		}
	})
	took, n := time.Since(begin), float64(connections.Load())
	time.Sleep(settleTime)
	after, errAfter := usage.Of(servers)
	return []figure{
		{"connections/s", n / took.Seconds()},
		{"CPU µs/connection", float64((after.CPU - before.CPU).Microseconds()) / n},
	}, errors.Join(err, errBefore, errAfter)
}
