package flow

import "time"

// reportDelay is how long a follower's backlog takes to count on the leader: each of them checks its
// watermarks once, and the commit and the report cross the network.
const reportDelay = 2*CheckInterval + 50*time.Millisecond

// budget is a node's memory budget, in bytes.
type budget struct {
	node  string
	bytes uint64
}

// SmallestBudget returns the smallest memory budget, in bytes, and its node. On the leader it
// covers the voters that have reported one, even if they are down now. bytes is 0 if this node has
// no budget.
func (c *Controller) SmallestBudget() (node string, bytes uint64) {
	if b := c.smallest.Load(); b != nil {
		return b.node, b.bytes
	}
	return c.alarms.node, c.watermarks.Budget
}

// Backlog returns the largest Watermarks.Backlog among this node and, on the leader, the connected
// voters. It is at least what ExpectBacklog has announced.
func (c *Controller) Backlog() uint64 {
	backlog := max(c.votersBacklog.Load(), uint64(c.unreported.Load()))
	if c.watermarks.Backlog != nil {
		backlog = max(backlog, c.watermarks.Backlog())
	}
	return backlog
}

// ExpectBacklog assumes that the followers hold a body that the leader has just applied, until they
// have had time to report it. The leader may write its own copy sooner.
func (c *Controller) ExpectBacklog(bytes int64) {
	if len(c.node.Voters()) > 1 {
		c.unreported.Add(bytes)
		time.AfterFunc(reportDelay, func() { c.unreported.Add(-bytes) })
	}
}

// updateBudgets recomputes SmallestBudget and Backlog from the followers' reports.
func (c *Controller) updateBudgets() {
	smallest, backlog := budget{c.alarms.node, c.watermarks.Budget}, uint64(0)
	if smallest.bytes == 0 {
		return
	}
	if c.leading() {
		voters := c.node.Voters()
		for _, r := range c.alarms.reports(voters) {
			backlog = max(backlog, r.pressure.backlog)
		}
		smallest = c.alarms.smallestBudget(voters, smallest)
	}
	c.smallest.Store(&smallest)
	c.votersBacklog.Store(backlog)
}

// smallestBudget returns the smallest of own and the budgets of the given servers. It forgets the
// budgets of servers that are neither listed nor connected.
func (a *alarms) smallestBudget(servers []string, own budget) budget {
	a.mu.Lock()
	defer a.mu.Unlock()
	kept := map[string]budget{}
	for server := range a.others {
		kept[server] = a.budgets[server]
	}
	for _, server := range servers {
		b := a.budgets[server]
		if kept[server] = b; b.bytes > 0 && b.bytes < own.bytes {
			own = b
		}
	}
	a.budgets = kept
	return own
}
