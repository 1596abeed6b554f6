package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

// measureLoad runs workloads with all clients on the leader, and with all on the followers. Every
// sample starts a new cluster.
func measureLoad(ctx context.Context, s settings, t *table) error {
	all, err := s.systems()
	if err != nil {
		return err
	}
	var workloads []bench.Workload
	for name := range strings.SplitSeq(s.workloads, ",") {
		w, ok := bench.Named(name)
		if !ok || w.KillLeader || w.Restart {
			return fmt.Errorf("-workloads: %q is not a workload without faults", name)
		}
		if w.Backlog > 0 {
			w.Backlog = s.backlog
		}
		workloads = append(workloads, w)
	}
	for round := range s.rounds {
		for _, w := range workloads {
			for _, p := range s.placements {
				for _, system := range inTurn(all, round) {
					figures, err := sampleLoad(ctx, system, p, bench.Options{Load: w.Load, Duration: s.duration})
					if err != nil {
						return fmt.Errorf("%s, %s %s: %w", system.Name, w.Name, p, err)
					}
					t.add(w.Name+" "+string(p), system.Name, figures...)
				}
			}
		}
	}
	return nil
}

func sampleLoad(ctx context.Context, system systems.System, p placement, o bench.Options) ([]figure, error) {
	c, err := start(ctx, system)
	if err != nil {
		return nil, err
	}
	defer c.Stop()
	leader, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	o.Protocol, o.Servers, o.Timeout = c.driver(p, leader), c.Processes(), requestTimeout
	before, errBefore := c.Allocations(ctx)
	r, err := bench.Run(ctx, o)
	after, errAfter := c.Allocations(ctx)
	if err = errors.Join(err, r.Failure(), errBefore, errAfter); err != nil {
		return nil, err
	}
	if *r.Disconnected > 0 {
		return nil, fmt.Errorf("%d clients were disconnected", *r.Disconnected)
	}
	figures := []figure{{"confirms/s", r.ConfirmedPerSecond}}
	if o.Consumers > 0 {
		figures[0] = figure{"deliveries/s", r.ConsumedPerSecond}
	}
	if r.Servers != nil {
		figures = append(figures, figure{"CPU µs/message", r.Servers.CPUPerMessage})
	}
	if after > before { // Unlike the CPU time, this includes declaring queues and publishing a backlog.
		figures = append(figures, figure{"allocations/message", (after - before) / float64(r.Confirmed)})
	}
	return figures, nil
}
