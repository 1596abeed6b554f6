package webservice

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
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
	seed   maphash.Seed
	secret []byte

	mu      sync.RWMutex
	entries map[string]entry
	owned   map[uint64]int // the number of entries, by owner
}

type entry struct {
	answer
	owner   uint64
	expires time.Duration // since began
}

func newCache() *cache {
	return &cache{began: time.Now(), seed: maphash.MakeSeed(), secret: []byte(rand.Text()),
		entries: map[string]entry{}, owned: map[uint64]int{}}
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

func (c *cache) get(key []byte) (a answer, ok bool) {
	c.mu.RLock()
	e := c.entries[string(key)]
	c.mu.RUnlock()
	return e.answer, time.Since(c.began) < e.expires
}

// put adds an answer, which counts towards the share of a user.
func (c *cache) put(key []byte, user string, a answer, lifetime time.Duration) {
	if lifetime <= 0 {
		return
	}
	now := time.Since(c.began)
	e := entry{a, maphash.String(c.seed, user), now + lifetime}
	k := string(key)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(k)
	if len(c.entries) >= maxCached {
		c.remove(c.victim(now))
	}
	c.entries[k] = e
	c.owned[e.owner]++
}

// victim selects from a random sample an expired entry, or else one of the user with the most. The
// caller holds mu.
func (c *cache) victim(now time.Duration) (victim string) {
	seen, most := 0, 0
	for k, e := range c.entries {
		if e.expires <= now {
			return k
		}
		if n := c.owned[e.owner]; n > most {
			victim, most = k, n
		}
		if seen++; seen == evictionSample {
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
	c.owned[e.owner]--
	if c.owned[e.owner] == 0 {
		delete(c.owned, e.owner)
	}
}
