package webservice

import (
	"crypto/sha256"
	"sync"
)

// recentDecisions is how many of its latest questions at each URL a connection always remembers. It
// remembers at most twice as many.
const recentDecisions = 512

// digest identifies a question on every node. Its first byte is the subject.
type digest [17]byte

func digestOf(s subject, form string) digest {
	d, sum := digest{byte(s)}, sha256.Sum256([]byte(form))
	copy(d[1:], sum[:])
	return d
}

// Decisions holds the last answer to each question of one connection, which stands while the service
// gives no other. The zero value is empty, and nil remembers nothing. Safe for concurrent use.
type Decisions struct {
	mu      sync.Mutex
	byURL   [subjects]generations // so that many routing keys displace no queue
	changed func(encoded []byte)  // may be nil
}

// generations maps questions to whether they were allowed. A full recent replaces older.
type generations struct{ recent, older map[digest]bool }

// Watch sets the function that receives each change, in order and in the form of Encode. It must
// neither block nor call d.
func (d *Decisions) Watch(changed func(encoded []byte)) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.changed = changed
}

func (d *Decisions) last(question digest) (allowed, known bool) {
	if d == nil {
		return false, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	g := &d.byURL[question[0]]
	if allowed, known = g.recent[question]; !known {
		allowed, known = g.older[question]
	}
	return allowed, known
}

func (d *Decisions) record(question digest, allowed bool) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byURL[question[0]].set(question, allowed) && d.changed != nil {
		d.changed(appendDecision(nil, question, allowed))
	}
}

func (g *generations) set(question digest, allowed bool) (changed bool) {
	before, known := g.recent[question]
	if known && before == allowed {
		return false
	}
	if g.recent == nil || !known && len(g.recent) == recentDecisions {
		g.older, g.recent = g.recent, map[digest]bool{}
	}
	g.recent[question] = allowed
	return true
}

// An encoded decision is a digest, and then 1 if the question was allowed or else 0.
const decisionBytes = len(digest{}) + 1

func appendDecision(b []byte, question digest, allowed bool) []byte {
	b = append(b, question[:]...)
	if allowed {
		return append(b, 1)
	}
	return append(b, 0)
}

// Encode returns the decisions for Apply on another node.
func (d *Decisions) Encode() (encoded []byte) {
	d.Copy(func(all []byte) { encoded = all })
	return encoded
}

// Copy passes the result of Encode to send, in order with the changes that Watch reports.
func (d *Decisions) Copy(send func(encoded []byte)) {
	if d == nil {
		send(nil)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var encoded []byte
	for _, g := range d.byURL {
		for _, generation := range []map[digest]bool{g.older, g.recent} {
			for question, allowed := range generation {
				encoded = appendDecision(encoded, question, allowed)
			}
		}
	}
	send(encoded)
}

// Apply adds encoded decisions, without reporting them to Watch. It skips malformed ones.
func (d *Decisions) Apply(encoded []byte) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for ; len(encoded) >= decisionBytes; encoded = encoded[decisionBytes:] {
		if question := digest(encoded); subject(question[0]) < subjects {
			d.byURL[question[0]].set(question, encoded[len(question)] == 1)
		}
	}
}
