package route

import "slices"

// maxNodeCriteria is the number of criteria that a headersNode lists before it splits.
const maxNodeCriteria = 4

// HeadersIndex finds the bindings of a headers exchange that match a message. Its shape depends on
// the order in which bindings were added, but its results do not. See
// docs/internals/decisions/routing.md.
type HeadersIndex[B Binding] struct {
	all headersNode[B]            // the root of the tree of criteria that need all their conditions
	any conditionMap[*anyLink[B]] // for each condition, the criteria for which it suffices
}

// headersNode is a node of a decision tree. All criteria in its subtree include the conditions on
// the path from the root, so a message skips the subtree unless it meets them.
type headersNode[B Binding] struct {
	parent    *headersNode[B]
	condition condition      // the key in parent.children
	criteria  []*Criteria[B] // distinct criteria that have none of the names in children
	children  conditionMap[*headersNode[B]]
}

// anyLink is an element of the doubly linked list of criteria for which one condition suffices.
type anyLink[B Binding] struct {
	previous, next *anyLink[B]
	criteria       *Criteria[B]
}

// Add indexes b and returns its criteria, or nil if the arguments are invalid, which only a
// corrupt backup can cause.
func (x *HeadersIndex[B]) Add(b B, arguments []byte) *Criteria[B] {
	c, _ := parseCriteria[B](arguments)
	switch {
	case c == nil:
		return nil
	case c.any:
		x.link(c)
	default:
		c = x.all.insert(c)
	}
	c.bindings.Add(b, InIndex)
	return c
}

// Remove removes b, for which Add returned c.
func (x *HeadersIndex[B]) Remove(b B, c *Criteria[B]) {
	c.bindings.Remove(b, InIndex)
	if c.any {
		x.unlink(c)
	} else if len(c.bindings) == 0 {
		c.node.remove(c)
	}
}

func (x *HeadersIndex[B]) link(c *Criteria[B]) {
	c.links = make([]anyLink[B], len(c.conditions))
	for i, key := range c.conditions {
		l := &c.links[i]
		l.criteria, l.next = c, x.any.values[key]
		if l.next != nil {
			l.next.previous = l
		}
		x.any.put(key, l)
	}
}

func (x *HeadersIndex[B]) unlink(c *Criteria[B]) {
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
func (n *headersNode[B]) insert(c *Criteria[B]) *Criteria[B] {
	for key := n.children.oldest(c.conditions); key != ""; key = n.children.oldest(c.conditions) {
		n = n.child(key)
	}
	for _, other := range n.criteria {
		if slices.Equal(other.conditions, c.conditions) {
			return other
		}
	}
	n.list(c)
	if len(n.criteria) > maxNodeCriteria {
		n.split()
	}
	return c
}

func (n *headersNode[B]) list(c *Criteria[B]) { c.node, n.criteria = n, append(n.criteria, c) }

// child returns the child for a condition, creating it if necessary.
func (n *headersNode[B]) child(key condition) *headersNode[B] {
	child := n.children.values[key]
	if child == nil {
		child = &headersNode[B]{parent: n, condition: key}
		n.children.put(key, child)
	}
	return child
}

// split moves the criteria of n to children, by the names that best tell them apart. Criteria whose
// conditions are common to all the others stay.
func (n *headersNode[B]) split() {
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
func spreadsOf[B Binding](list []*Criteria[B]) map[condition]spread {
	spreads, seen := map[condition]spread{}, map[condition]bool{}
	for _, c := range list {
		for _, key := range c.conditions {
			s := spreads[key.name()]
			s.criteria++
			if !seen[key] {
				s.values++
			}
			spreads[key.name()], seen[key] = s, true
		}
	}
	return spreads
}

// remove takes c off the list of n, and removes the nodes that this leaves empty.
func (n *headersNode[B]) remove(c *Criteria[B]) {
	n.criteria = slices.DeleteFunc(n.criteria, func(other *Criteria[B]) bool { return other == c })
	for ; n.parent != nil && len(n.criteria) == 0 && len(n.children.values) == 0; n = n.parent {
		n.parent.children.remove(n.condition)
	}
}

// MatchHeaders calls yield for the bindings that match the headers that ParseHeaders read. It may
// yield a list more than once.
func (m *Matcher[B]) MatchHeaders(x *HeadersIndex[B], yield func(List[B])) {
	m.spend(x.any.lookups(m.headers))
	x.any.satisfied(m.headers, func(l *anyLink[B]) {
		for ; l != nil && m.spend(1); l = l.next {
			yield(l.criteria.bindings)
		}
	})
	pending := append(m.branches[:0], &x.all)
	for i := 0; i < len(pending) && m.spend(1+pending[i].children.lookups(m.headers)); i++ {
		for _, c := range pending[i].criteria {
			if m.spend(len(c.conditions)) && m.headers.satisfy(c.conditions) {
				yield(c.bindings)
			}
		}
		pending[i].children.satisfied(m.headers, func(n *headersNode[B]) { pending = append(pending, n) })
	}
	clear(pending)
	m.branches = pending
}
