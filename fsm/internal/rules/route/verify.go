package route

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Verify checks, for tests, that the trie below n has no empty branch, and counts its bindings.
func (n *TopicNode[B]) Verify() (bindings int, err error) {
	bindings = len(n.bindings)
	for _, child := range append(slices.Collect(maps.Values(n.children)), n.first, n.star, n.hash) {
		if child != nil {
			below, problem := child.Verify()
			bindings, err = bindings+below, cmp.Or(err, problem)
		}
	}
	if n.parent != nil && bindings == 0 {
		return 0, fmt.Errorf("node %q has no bindings", n.word)
	}
	return bindings, err
}

// Verify checks the invariants of the index, for tests, and counts its bindings. added holds the
// result of Add for each binding that was not removed.
func (x *HeadersIndex[B]) Verify(added []*Criteria[B]) (bindings int, err error) {
	bindings, err = x.all.verify()
	links := 0
	for _, c := range added {
		if c.any {
			bindings, links = bindings+1, links+len(c.conditions)
		}
	}
	for _, l := range x.any.values {
		for ; l != nil; l = l.next {
			links--
		}
	}
	if links != 0 {
		return 0, fmt.Errorf("the index lacks %d links", links)
	}
	return bindings, err
}

func (n *headersNode[B]) verify() (bindings int, err error) {
	for i, c := range n.criteria {
		equal := func(other *Criteria[B]) bool { return slices.Equal(other.conditions, c.conditions) }
		if c.node != n || len(c.bindings) == 0 || slices.ContainsFunc(n.criteria[:i], equal) ||
			n.children.oldest(c.conditions) != "" {
			return 0, fmt.Errorf("criteria %q do not belong in node %q", c.conditions, n.condition)
		}
		bindings += len(c.bindings)
	}
	for _, child := range n.children.values {
		below, err := child.verify()
		if err != nil {
			return 0, err
		}
		bindings += below
	}
	if n.parent != nil && bindings == 0 || len(n.criteria) > maxNodeCriteria ||
		len(n.children.names) > len(n.children.values) {
		return 0, fmt.Errorf("node %q has %d bindings: %+v", n.condition, bindings, n)
	}
	return bindings, nil
}
