package flow

// levelBudgets is the feature level from which every node can read reports with a budget.
const levelBudgets = 6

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
// voters.
func (c *Controller) Backlog() uint64 {
	backlog := c.votersBacklog.Load()
	if c.watermarks.Backlog != nil {
		backlog = max(backlog, c.watermarks.Backlog())
	}
	return backlog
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
