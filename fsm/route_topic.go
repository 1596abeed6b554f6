package fsm

import "strings"

// topicNode is one word of a binding key in the topic trie. Matching advances all candidate nodes
// together and visits each node at most once per word, so it takes at most words × nodes steps for
// any keys.
type topicNode struct {
	parent   *topicNode
	word     string
	children map[string]*topicNode // children for literal words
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

// insert returns the node for a binding key, creating it if necessary.
func (n *topicNode) insert(key string) *topicNode {
	words(key, func(word string) {
		next := &n.star
		switch word {
		case "*":
		case "#":
			next = &n.hash
		default:
			child := n.children[word]
			if child == nil {
				if n.children == nil {
					n.children = make(map[string]*topicNode)
				}
				child = &topicNode{parent: n, word: word}
				n.children[word] = child
			}
			n = child
			return
		}
		if *next == nil {
			*next = &topicNode{parent: n, word: word}
		}
		n = *next
	})
	return n
}

// prune removes n and its ancestors as long as they have neither bindings nor children.
func (n *topicNode) prune() {
	for p := n.parent; p != nil && len(n.bindings) == 0 && len(n.children) == 0 && n.star == nil && n.hash == nil; n, p = p, p.parent {
		switch n {
		case p.star:
			p.star = nil
		case p.hash:
			p.hash = nil
		default:
			delete(p.children, n.word)
		}
	}
}

// enter adds n to the trie nodes that match the words so far. It also adds n's chain of '#'
// children, because '#' can match zero words.
func (r *router) enter(n *topicNode) {
	for ; n != nil && r.mark(&n.seen, r.step); n = n.hash {
		r.next = append(r.next, n)
	}
}

// match returns the trie nodes whose bindings match key. The slice is valid until the next call.
func (r *router) match(root *topicNode, key string) []*topicNode {
	r.step++
	r.next = r.next[:0]
	r.enter(root)
	words(key, func(word string) {
		r.nodes, r.next = r.next, r.nodes[:0]
		r.step++
		if r.trace != nil && !r.trace.spend(1+len(r.nodes)) {
			return
		}
		for _, n := range r.nodes {
			if n.parent != nil && n == n.parent.hash {
				r.enter(n)
			}
			if n.children != nil {
				r.enter(n.children[word])
			}
			r.enter(n.star)
		}
	})
	return r.next
}
