package route

import "strings"

// TopicNode is one word of a binding key in the topic trie. Matching advances all candidate nodes
// together and visits each node at most once per word, so it takes at most words × nodes steps for
// any keys. The zero value is the root of an empty trie.
type TopicNode[B Binding] struct {
	parent   *TopicNode[B]
	word     string
	first    *TopicNode[B]            // one child for a literal word; most nodes need no map
	children map[string]*TopicNode[B] // the other children for literal words
	star     *TopicNode[B]            // child for the wildcard '*'
	hash     *TopicNode[B]            // child for the wildcard '#'
	bindings List[B]
	seen     uint64 // Matcher.step at the last visit; avoids visiting the node twice per word
	taken    uint64 // Matcher.round at the last match; avoids using the bindings twice per message
}

// Add indexes b below the root n, and returns the node that lists it.
func (n *TopicNode[B]) Add(b B, key string) *TopicNode[B] {
	n = n.insert(key)
	n.bindings.Add(b, InIndex)
	return n
}

// Remove removes b from the node that Add returned for it.
func (n *TopicNode[B]) Remove(b B) {
	n.bindings.Remove(b, InIndex)
	n.prune()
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
func (n *TopicNode[B]) insert(key string) *TopicNode[B] {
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
func (n *TopicNode[B]) fill(child **TopicNode[B], word string) *TopicNode[B] {
	if *child == nil {
		*child = &TopicNode[B]{parent: n, word: word}
	}
	return *child
}

func (n *TopicNode[B]) insertLiteral(word string) *TopicNode[B] {
	child := n.literal(word)
	switch {
	case child != nil:
		return child
	case n.first == nil:
		return n.fill(&n.first, word)
	case n.children == nil:
		n.children = make(map[string]*TopicNode[B])
	}
	n.children[word] = n.fill(&child, word)
	return child
}

// literal returns the child for a literal word, or nil.
func (n *TopicNode[B]) literal(word string) *TopicNode[B] {
	if n.first != nil && n.first.word == word {
		return n.first
	}
	if n.children == nil {
		return nil
	}
	return n.children[word]
}

func (n *TopicNode[B]) isLeaf() bool {
	return n.first == nil && n.children == nil && n.star == nil && n.hash == nil
}

// prune removes n and its ancestors as long as they have neither bindings nor children.
func (n *TopicNode[B]) prune() {
	for p := n.parent; p != nil && len(n.bindings) == 0 && n.isLeaf(); n, p = p, p.parent {
		switch n {
		case p.first:
			p.first = nil
		case p.star:
			p.star = nil
		case p.hash:
			p.hash = nil
		default:
			delete(p.children, n.word)
			if len(p.children) == 0 {
				p.children = nil
			}
		}
	}
}

// enter adds n to the trie nodes that match the words so far. It also adds n's '#' child, because
// '#' can match zero words. If that ends its patterns, they match whatever follows, so it goes to
// m.accepted and costs nothing for the remaining words.
func (m *Matcher[B]) enter(n *TopicNode[B]) {
	for ; n != nil && m.mark(&n.seen, m.step); n = n.hash {
		m.next = append(m.next, n)
		if h := n.hash; h != nil && h.isLeaf() {
			if m.mark(&h.seen, m.firstStep) {
				m.accepted = append(m.accepted, h)
			}
			return
		}
	}
}

// MatchTopic returns the nodes whose bindings match key. The slice is valid until the next call.
func (m *Matcher[B]) MatchTopic(root *TopicNode[B], key string) []*TopicNode[B] {
	m.step++
	m.firstStep, m.next, m.accepted = m.step, m.next[:0], m.accepted[:0]
	m.enter(root)
	words(key, func(word string) {
		m.nodes, m.next = m.next, m.nodes[:0]
		m.step++
		if !m.spend(1 + len(m.nodes)) {
			return
		}
		for _, n := range m.nodes {
			if n.word == "#" {
				m.enter(n)
			}
			m.enter(n.literal(word))
			m.enter(n.star)
		}
	})
	m.next = append(m.next, m.accepted...)
	return m.next
}

// Take returns the bindings of n, or nil if it has already returned them for this message.
func (m *Matcher[B]) Take(n *TopicNode[B]) List[B] {
	if len(n.bindings) > 0 && m.mark(&n.taken, m.round) {
		return n.bindings
	}
	return nil
}
