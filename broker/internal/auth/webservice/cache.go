package webservice

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"time"
)

const (
	maxCached      = 131072 // answers
	evictionSample = 32
	maxKeyBytes    = 256
	hashedKey      = 0xff // begins a key in place of its subject
)

// cache holds answers until they expire. Safe for concurrent use.
type cache struct {
	began  time.Time
	secret []byte

	mu      sync.RWMutex
	entries map[string]entry
	owners  map[string]*owner // by name
}

type entry struct {
	answer
	owner   *owner
	expires time.Duration // since began
}

func (e *entry) isValid(now time.Duration) bool { return now < e.expires && !e.owner.forgotten }

// owner is the user whom entries are about.
type owner struct {
	name      string
	entries   int
	forgotten bool
}

func newCache() *cache {
	return &cache{began: time.Now(), secret: []byte(rand.Text()),
		entries: map[string]entry{}, owners: map[string]*owner{}}
}

// keyOf appends to an empty buffer the key for alternating names and values. The subject and the number
// of fields determine the names. A short question about a permission is its own key, because each
// publish looks some up. An HMAC hides passwords, and bounds the size of the others.
func (c *cache) keyOf(buffer []byte, s subject, fields []string) []byte {
	buffer = append(buffer, byte(s))
	for i := 1; i < len(fields); i += 2 {
		buffer = append(binary.AppendUvarint(buffer, uint64(len(fields[i]))), fields[i]...)
	}
	if len(buffer) <= maxKeyBytes && (s == aboutResource || s == aboutTopic) {
		return buffer
	}
	mac := hmac.New(sha256.New, c.secret)
	mac.Write(bytes.Clone(buffer)) // the copy lets buffer stay on the stack
	return append(append(buffer[:0], hashedKey), mac.Sum(nil)...)
}

// get also returns an answer that is no longer valid, unless it has been evicted.
func (c *cache) get(key []byte) (a answer, ok bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	e, ok := c.entries[string(key)]
	return e.answer, ok && e.isValid(time.Since(c.began))
}

// put adds an answer, which counts towards the share of a user.
func (c *cache) put(key []byte, user string, a answer, lifetime time.Duration) {
	if lifetime <= 0 {
		return
	}
	now, k := time.Since(c.began), string(key)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(k)
	if len(c.entries) >= maxCached {
		c.remove(c.victim(now))
	}
	o := c.owners[user]
	if o == nil {
		o = &owner{name: user}
		c.owners[user] = o
	}
	o.entries++
	c.entries[k] = entry{a, o, now + lifetime}
}

// forget invalidates a user's answers.
func (c *cache) forget(user string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o := c.owners[user]; o != nil {
		o.forgotten = true
		delete(c.owners, user)
	}
}

// victim selects from a random sample an invalid entry, or else one of the user with the most. The
// caller holds mu.
func (c *cache) victim(now time.Duration) (victim string) {
	seen, most := 0, 0
	for k, e := range c.entries {
		if !e.isValid(now) {
			return k
		}
		if e.owner.entries > most {
			victim, most = k, e.owner.entries
		}
		seen++
		if seen == evictionSample {
			break
		}
	}
	return victim
}

// remove deletes an entry, if it exists. The caller holds mu.
func (c *cache) remove(k string) {
	e, ok := c.entries[k]
	if !ok {
		return
	}
	delete(c.entries, k)
	e.owner.entries--
	if e.owner.entries == 0 && !e.owner.forgotten {
		delete(c.owners, e.owner.name)
	}
}
