package dispatch

import "cmp"

// reportActive tells the consumers of a queue with a single active consumer that their activity has
// changed, and tells those that were just added what it is. The caller holds mu.
func (d *Dispatcher) reportActive(added ...*Consumer) {
	if !d.single || d.stream != nil || d.IsHeld() {
		return
	}
	if active := cmp.Or(d.nextActive(), d.active); active != d.reported {
		d.reported.reportActivity(false)
		active.reportActivity(true)
		d.reported = active
	}
	for _, c := range added {
		if c != d.reported {
			c.reportActivity(false)
		}
	}
}

func (c *Consumer) reportActivity(active bool) {
	if c != nil && c.Activity != nil {
		c.Activity(active)
	}
}
