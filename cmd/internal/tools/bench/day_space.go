package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

const (
	spaceInterval = 50 * time.Millisecond // between two samples of the free space
	// spaceStep is the least change of the free space that is not noise.
	spaceStep = 16 << 20

	// The disk is quiet if nothing has happened for one of these times. The long one exceeds the ten
	// seconds between Warren's snapshots.
	shortQuiet = 3 * time.Second
	longQuiet  = 12 * time.Second

	// Space counts as freed when enoughPercent of it is back and no more has come for longQuiet, or
	// after shortQuiet if allPercent is back.
	enoughPercent = 70
	allPercent    = 90
	// Otherwise the wait ends when no space has come for freedTimeout, or after maxFreeing in total.
	freedTimeout = 30 * time.Second
	maxFreeing   = 10 * time.Minute
	// strayPercent is the most space that a drop may free and still be ignored, if it is far from the rest.
	strayPercent = 10

	settleTimeout = time.Minute
)

// drop is a time during which disk usage fell. bytes is the fall since the peak, at its end.
type drop struct {
	from, to time.Duration
	bytes    int64
}

// freeing finds the drops of disk usage in samples of the free space.
type freeing struct {
	expected int64 // bytes
	lowest   int64 // free space
	sampled  time.Duration
	drops    []drop
}

func (f *freeing) add(at time.Duration, free int64) {
	if free < f.lowest { // the usage has a new peak
		f.lowest, f.drops = free, nil
	}
	if freed := free - f.lowest; freed >= f.last().bytes+spaceStep {
		f.drops = append(f.drops, drop{f.sampled, at, freed})
	}
	f.sampled = at
}

func (f *freeing) last() drop {
	if len(f.drops) == 0 {
		return drop{}
	}
	return f.drops[len(f.drops)-1]
}

func (f *freeing) reached(percent int64) bool { return f.last().bytes*100 >= f.expected*percent }

// over reports whether the wait ends, if the clients finished at the given time.
func (f *freeing) over(finished time.Duration) bool {
	quiet := f.sampled - max(finished, f.last().to)
	switch {
	case f.sampled-finished >= maxFreeing:
		return true
	case f.reached(allPercent):
		return quiet >= shortQuiet
	case f.reached(enoughPercent):
		return quiet >= longQuiet
	}
	return quiet >= freedTimeout
}

// span returns the time from the first drop to the last, and the bytes freed in it. It leaves out
// stray drops at both ends, because the pause between them and the rest would dilute the figures.
func (f *freeing) span() drop {
	if len(f.drops) == 0 {
		return drop{}
	}
	total := f.last().bytes
	stray := total * strayPercent / 100
	from, before := f.drops[0].from, int64(0)
	for i, next := range f.drops[1:] {
		switch d := f.drops[i]; {
		case next.from-d.to < shortQuiet:
		case d.bytes <= stray:
			from, before = next.from, d.bytes
		case total-d.bytes <= stray:
			return drop{from, d.to, d.bytes - before}
		}
	}
	return drop{from, f.last().to, total - before}
}

// awaitFreed runs a client that makes bytes unnecessary on each node, and waits until they are
// freed. It ends the phase with the client or the last drop, whichever is later.
func (d *dayRun) awaitFreed(ctx context.Context, p *Phase, bytes int64, client func(context.Context) error) (drop, error) {
	nodes := int64(len(d.urls))
	free, err := d.freeSpace()
	if err != nil {
		return drop{}, err
	}
	f := freeing{expected: bytes * nodes, lowest: free, sampled: d.now()}
	ended := make(chan error, 1)
	go func() { ended <- client(ctx) }()
	for p.to == 0 || !f.over(p.to) {
		select {
		case err = <-ended:
			p.to = d.now()
		default:
			err = sleep(ctx, spaceInterval)
		}
		if err == nil {
			free, err = d.freeSpace()
		}
		if err != nil {
			return drop{}, err
		}
		f.add(d.now(), free)
	}
	all := f.span()
	p.to = max(p.to, all.to)
	p.Space = &FreedSpace{ExpectedMB: float64(bytes) / 1e6, FreedMB: float64(f.last().bytes/nodes) / 1e6, TimedOut: !f.reached(enoughPercent)}
	if all.bytes > 0 {
		p.Space.MBPerSecond = float64(all.bytes/nodes) / 1e6 / (all.to - all.from).Seconds()
	}
	return all, nil
}

// settle waits until the free space has been steady for the time quiet.
func (d *dayRun) settle(ctx context.Context, quiet time.Duration) error {
	var level int64
	began := d.now()
	for changed := began; d.now()-changed < quiet; {
		if d.now()-began > settleTimeout {
			d.log(fmt.Sprintf("the disk did not settle within %v", settleTimeout))
			break
		}
		free, err := d.freeSpace()
		if err != nil {
			return err
		}
		if max(free-level, level-free) >= spaceStep {
			level, changed = free, d.now()
		}
		if err := sleep(ctx, spaceInterval); err != nil {
			return err
		}
	}
	return nil
}

// freeSpace returns the free bytes of the file system that all nodes share.
func (d *dayRun) freeSpace() (int64, error) { return usage.Free(d.cluster.Dir(d.leader)) }
