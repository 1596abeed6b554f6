package flow

import "context"

// limits replaces the fields of Watermarks that can change while a node runs.
type limits struct{ maxMemory, minDiskFree uint64 }

// Limits returns the values of Watermarks.MaxMemory and Watermarks.MinDiskFree that are in effect.
func (c *Controller) Limits() (maxMemory, minDiskFree uint64) {
	if l := c.limits.Load(); l != nil {
		return l.maxMemory, l.minDiskFree
	}
	return c.watermarks.MaxMemory, c.watermarks.MinDiskFree
}

// SetLimits changes the Limits, and waits until WatchWatermarks has applied them or ctx ends.
func (c *Controller) SetLimits(ctx context.Context, maxMemory, minDiskFree uint64) error {
	c.limits.Store(&limits{maxMemory, minDiskFree})
	for range 2 { // the first starts a check, and the second is received when that has ended
		select {
		case c.recheck <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (c *Controller) currentWatermarks() Watermarks {
	w := c.watermarks
	w.MaxMemory, w.MinDiskFree = c.Limits()
	return w
}
