package fsm

import "strings"

// topicNode is one word of a binding key in the topic trie. Matching advances all candidate nodes
// together and visits each node at most once per word, so it takes at most words × nodes steps for
// any keys.
type topicNode struct {
	parent   *topicNode
	word     string
	first    *topicNode            // one child for a literal word; most nodes need no map
	children map[string]*topicNode // the other children for literal words
	star     *topicNode            // child for the wildcard '*'
	hash     *topicNode            // child for the wildcard '#'
	bindings bindingList
	seen     uint64 // router.step at the last visit; avoids visiting the node twice per word
	taken    uint64 // router.round at the last match; avoids using the bindings twice per message
}

// words calls yield for each dot-separated word of a key. The empty key has no words.
func words(key string, yield func(string)) {
	if key == "" {
		return
	}
	for {
		at := strings.IndexByte(key, '.')
		if at < 0 {
			yield(key)
			return
		}
		yield(key[:at])
		key = key[at+1:]
	}
}

// insert returns the node for a binding key, creating it if necessary. It stores a run of wildcards
// as its stars and at most one '#', which match the same keys with fewer candidate nodes.
func (n *topicNode) insert(key string) *topicNode {
	hash := false // the current run of wildcards has a '#'
	endRun := func() {
		if hash {
			n, hash = n.fill(&n.hash, "#"), false
		}
	}
	words(key, func(word string) {
		switch word {
		case "#":
			hash = true
		case "*":
			n = n.fill(&n.star, "*")
		default:
			endRun()
			n = n.insertLiteral(word)
		}
	})
	endRun()
	return n
}

// fill returns the child in one of n's fields, creating it if necessary.
func (n *topicNode) fill(child **topicNode, word string) *topicNode {
	if *child == nil {
		*child = &topicNode{parent: n, word: word}
	}
	return *child
}

func (n *topicNode) insertLiteral(word string) *topicNode {
	child := n.literal(word)
	switch {
	case child != nil:
		return child
	case n.first == nil:
		return n.fill(&n.first, word)
	case n.children == nil:
		n.children = make(map[string]*topicNode)
	}
	n.children[word] = n.fill(&child, word)
	return child
}

// literal returns the child for a literal word, or nil.
func (n *topicNode) literal(word string) *topicNode {
	if n.first != nil && n.first.word == word {
		return n.first
	}
	if n.children == nil {
		return nil
	}
	return n.children[word]
}

func (n *topicNode) isLeaf() bool {
	return n.first == nil && n.children == nil && n.star == nil && n.hash == nil
}

// prune removes n and its ancestors as long as they have neither bindings nor children.
func (n *topicNode) prune() {
	for p := n.parent; p != nil && len(n.bindings) == 0 && n.isLeaf(); n, p = p, p.parent {
		switch n {
		case p.first:
			p.first = nil
		case p.star:
			p.star = nil
		case p.hash:
			p.hash = nil
		default:
			if delete(p.children, n.word); len(p.children) == 0 {
				p.children = nil
			}
		}
	}
}

// enter adds n to the trie nodes that match the words so far. It also adds n's '#' child, because
// '#' can match zero words. If that ends its patterns, they match whatever follows, so it goes to
// r.accepted and costs nothing for the remaining words.
func (r *router) enter(n *topicNode) {
	for ; n != nil && r.mark(&n.seen, r.step); n = n.hash {
		r.next = append(r.next, n)
		if h := n.hash; h != nil && h.isLeaf() {
			if r.mark(&h.seen, r.firstStep) {
				r.accepted = append(r.accepted, h)
			}
			return
		}
	}
}

// match returns the trie nodes whose bindings match key. The slice is valid until the next call.
func (r *router) match(root *topicNode, key string) []*topicNode {
	r.step++
	r.firstStep, r.next, r.accepted = r.step, r.next[:0], r.accepted[:0]
	r.enter(root)
	words(key, func(word string) {
		r.nodes, r.next = r.next, r.nodes[:0]
		r.step++
		if !r.spend(1 + len(r.nodes)) {
			return
		}
		for _, n := range r.nodes {
			if n.word == "#" {
				r.enter(n)
			}
			r.enter(n.literal(word))
			r.enter(n.star)
		}
	})
	r.next = append(r.next, r.accepted...)
	return r.next
}
