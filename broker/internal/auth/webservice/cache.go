package webservice

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"hash/maphash"
	"sync"
	"time"
)

const (
	maxCached      = 131072 // answers
	evictionSample = 32
)

// key identifies a question without revealing its password.
type key [sha256.Size]byte

// cache holds answers until they expire. Safe for concurrent use.
type cache struct {
	began   time.Time
	seed    maphash.Seed
	hashers sync.Pool // of *hasher

	mu      sync.RWMutex
	entries map[key]entry
	owned   map[uint64]int // the number of entries, by owner
}

type entry struct {
	answer
	owner   uint64
	expires time.Duration // since began
}

type hasher struct {
	mac    hash.Hash
	buffer []byte
}

func newCache() *cache {
	secret := []byte(rand.Text())
	c := &cache{began: time.Now(), seed: maphash.MakeSeed(), entries: map[key]entry{}, owned: map[uint64]int{}}
	c.hashers.New = func() any { return &hasher{mac: hmac.New(sha256.New, secret)} }
	return c
}

// keyOf returns the key for alternating names and values. The subject and the number of fields
// determine the names.
func (c *cache) keyOf(s subject, fields []string) key {
	h := c.hashers.Get().(*hasher)
	defer c.hashers.Put(h)
	h.buffer = append(h.buffer[:0], byte(s))
	for i := 1; i < len(fields); i += 2 {
		h.buffer = append(binary.AppendUvarint(h.buffer, uint64(len(fields[i]))), fields[i]...)
	}
	h.mac.Reset()
	h.mac.Write(h.buffer)
	clear(h.buffer)
	h.buffer = h.mac.Sum(h.buffer[:0])
	return key(h.buffer)
}

func (c *cache) get(k key) (a answer, ok bool) {
	c.mu.RLock()
	e := c.entries[k]
	c.mu.RUnlock()
	return e.answer, time.Since(c.began) < e.expires
}

// put adds an answer, which counts towards the share of a user.
func (c *cache) put(k key, user string, a answer, lifetime time.Duration) {
	if lifetime <= 0 {
		return
	}
	now := time.Since(c.began)
	e := entry{a, maphash.String(c.seed, user), now + lifetime}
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
func (c *cache) victim(now time.Duration) (victim key) {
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
func (c *cache) remove(k key) {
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
