package fsm

import "slices"

// maxNodeCriteria is the number of criteria that a headersNode lists before it splits.
const maxNodeCriteria = 4

// headersIndex finds the bindings of a headers exchange that match a message. Its shape depends on
// the order in which bindings were added, but its results do not. See docs/decisions/routing.md.
type headersIndex struct {
	all headersNode            // the root of the tree of criteria that need all their conditions
	any conditionMap[*anyLink] // for each condition, the criteria for which it suffices
}

// headersNode is a node of a decision tree. All criteria in its subtree include the conditions on
// the path from the root, so a message skips the subtree unless it meets them.
type headersNode struct {
	parent    *headersNode
	condition condition   // the key in parent.children
	criteria  []*criteria // distinct criteria that have none of the names in children
	children  conditionMap[*headersNode]
}

// anyLink is an element of the doubly linked list of criteria for which one condition suffices.
type anyLink struct {
	previous, next *anyLink
	criteria       *criteria
}

// add indexes b and sets b.criteria. It leaves that nil if the arguments are invalid, which only a
// damaged backup can cause.
func (x *headersIndex) add(b *binding) {
	c, _ := parseCriteria(b.arguments)
	switch {
	case c == nil:
		return
	case c.any:
		x.link(c)
	default:
		c = x.all.insert(c)
	}
	b.criteria = c
	c.bindings.add(b, listSlot)
}

func (x *headersIndex) remove(b *binding) {
	c := b.criteria
	c.bindings.remove(b, listSlot)
	if c.any {
		x.unlink(c)
	} else if len(c.bindings) == 0 {
		c.node.remove(c)
	}
}

func (x *headersIndex) link(c *criteria) {
	c.links = make([]anyLink, len(c.conditions))
	for i, key := range c.conditions {
		l := &c.links[i]
		l.criteria, l.next = c, x.any.values[key]
		if l.next != nil {
			l.next.previous = l
		}
		x.any.put(key, l)
	}
}

func (x *headersIndex) unlink(c *criteria) {
	for i, l := range c.links {
		if l.next != nil {
			l.next.previous = l.previous
		}
		switch {
		case l.previous != nil:
			l.previous.next = l.next
		case l.next != nil:
			x.any.put(c.conditions[i], l.next)
		default:
			x.any.remove(c.conditions[i])
		}
	}
}

// insert adds c below n and returns it, or returns the equal criteria that are already there. Equal
// criteria take the same path, because each node decides by its oldest name that they have.
func (n *headersNode) insert(c *criteria) *criteria {
	for key := n.children.oldest(c.conditions); key != ""; key = n.children.oldest(c.conditions) {
		n = n.child(key)
	}
	for _, other := range n.criteria {
		if slices.Equal(other.conditions, c.conditions) {
			return other
		}
	}
	if n.list(c); len(n.criteria) > maxNodeCriteria {
		n.split()
	}
	return c
}

func (n *headersNode) list(c *criteria) { c.node, n.criteria = n, append(n.criteria, c) }

// child returns the child for a condition, creating it if necessary.
func (n *headersNode) child(key condition) *headersNode {
	child := n.children.values[key]
	if child == nil {
		child = &headersNode{parent: n, condition: key}
		n.children.put(key, child)
	}
	return child
}

// split moves the criteria of n to children, by the names that best tell them apart. Criteria whose
// conditions are common to all the others stay.
func (n *headersNode) split() {
	listed := n.criteria
	spreads := spreadsOf(listed)
	n.criteria = nil
	for _, c := range listed {
		key := n.children.oldest(c.conditions)
		if key == "" {
			best := spread{values: 1, criteria: len(listed)} // that of a common condition
			for _, candidate := range c.conditions {
				if s := spreads[candidate.name()]; s.betterThan(best) {
					key, best = candidate, s
				}
			}
		}
		if key == "" {
			n.list(c)
		} else {
			n.child(key).list(c)
		}
	}
}

// spread counts the criteria that have a name, and the distinct conditions that they put on it.
type spread struct{ values, criteria int }

// betterThan prefers the name with more values, and then the rarer one.
func (s spread) betterThan(other spread) bool {
	return s.values > other.values || s.values == other.values && s.criteria < other.criteria
}

// spreadsOf returns the spread of each name in the list.
func spreadsOf(list []*criteria) map[condition]spread {
	spreads, seen := map[condition]spread{}, map[condition]bool{}
	for _, c := range list {
		for _, key := range c.conditions {
			s := spreads[key.name()]
			if s.criteria++; !seen[key] {
				s.values++
			}
			spreads[key.name()], seen[key] = s, true
		}
	}
	return spreads
}

// remove takes c off the list of n, and removes the nodes that this leaves empty.
func (n *headersNode) remove(c *criteria) {
	n.criteria = slices.DeleteFunc(n.criteria, func(other *criteria) bool { return other == c })
	for ; n.parent != nil && len(n.criteria) == 0 && len(n.children.values) == 0; n = n.parent {
		n.parent.children.remove(n.condition)
	}
}

// matchHeaders returns the positions in exchange.from of the bindings that match r.headers, in
// ascending order. The slice is valid until the next call.
func (r *router) matchHeaders(x *headersIndex) []int {
	r.positions = r.positions[:0]
	r.spend(x.any.lookups(r.headers))
	x.any.satisfied(r.headers, func(l *anyLink) {
		for ; l != nil && r.spend(1); l = l.next {
			r.collect(l.criteria)
		}
	})
	pending := append(r.branches[:0], &x.all)
	for i := 0; i < len(pending) && r.spend(1+pending[i].children.lookups(r.headers)); i++ {
		for _, c := range pending[i].criteria {
			if r.spend(len(c.conditions)) && r.headers.satisfy(c.conditions) {
				r.collect(c)
			}
		}
		pending[i].children.satisfied(r.headers, func(n *headersNode) { pending = append(pending, n) })
	}
	clear(pending)
	r.branches = pending
	slices.Sort(r.positions)
	return slices.Compact(r.positions)
}

func (r *router) collect(c *criteria) {
	for _, b := range c.bindings {
		r.positions = append(r.positions, b.at[listFrom])
	}
}
