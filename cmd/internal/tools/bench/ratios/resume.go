package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// measureResume connects many consumers to the followers, and measures their memory and the time
// until each has acknowledged a delivery from before a leader change and received the next one. Of
// the other systems it measures only what needs no leader change.
func measureResume(ctx context.Context, s settings, t *table) error {
	all, err := s.systems()
	if err != nil {
		return err
	}
	for _, system := range all {
		if err := resumeOn(ctx, system, s, t); err != nil {
			return fmt.Errorf("%s: %w", system.Name, err)
		}
	}
	return nil
}

func resumeOn(ctx context.Context, system systems.System, s settings, t *table) error {
	c, err := start(ctx, system)
	if err != nil {
		return err
	}
	defer c.Stop()
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	consumers := newConsumers(c.driver(onFollowers, leader), s.connections, s.exclusive)
	defer consumers.close()
	if err := connectAll(ctx, c, leader, consumers, t); err != nil {
		return err
	}
	// The transfer returns the leadership to the node without clients, for the next round's kill.
	steps := []struct {
		scenario string
		change   func() error
	}{
		{"no change", func() error { return nil }},
		{"kill -9", func() error { return c.Kill(leader) }},
		{"transfer", func() error { return c.Transfer(ctx, leader) }},
	}
	if c.name != warren {
		steps = steps[:1]
	}
	for range s.rounds {
		for _, step := range steps {
			if err := consumers.refill(ctx); err != nil {
				return err
			}
			times, err := consumers.advance(ctx, step.change)
			if err != nil {
				return fmt.Errorf("%s: %w", step.scenario, err)
			}
			t.add(step.scenario, c.name, figure{"first client, ms", slices.Min(times)},
				figure{"half of the clients, ms", median(times)}, figure{"all clients, ms", slices.Max(times)})
			if err := c.Recover(ctx, mainQueue); err != nil {
				return err
			}
		}
	}
	return consumers.checkExclusiveQueues()
}

// connectAll connects the consumers, and records the time and the memory that it takes.
func connectAll(ctx context.Context, c cluster, leader int, consumers *consumers, t *table) error {
	if err := errors.Join(consumers.declare(ctx), consumers.refill(ctx)); err != nil {
		return err
	}
	before, errBefore := residentKiB(c, leader)
	begin := time.Now()
	if err := consumers.connect(ctx); err != nil {
		return err
	}
	figures := []figure{{"all clients, ms", milliseconds(time.Since(begin))}}
	after, errAfter := residentKiB(c, leader)
	for _, p := range placements {
		figures = append(figures, figure{"KiB/connection " + string(p), (after[p] - before[p]) / float64(len(consumers.all))})
	}
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}
	t.add("connect", c.name, figures...)
	return nil
}

func residentKiB(c cluster, leader int) (map[placement]float64, error) {
	sizes := map[placement]float64{}
	for _, p := range placements {
		u, err := usage.Of(pick(p, c.Processes(), leader))
		if err != nil {
			return nil, err
		}
		sizes[p] = float64(u.Resident) / 1024
	}
	return sizes, nil
}
