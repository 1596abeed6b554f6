package oauth

import (
	"crypto/sha256"
	"sync"
)

// maxCachedBytes limits the total encoded size of the cached tokens.
const maxCachedBytes = 1 << 20

type digest = [sha256.Size]byte

// tokenCache remembers verified tokens by their digest, so that clients with the same token share
// one verification and one set of parsed scopes. The zero value is ready for use.
type tokenCache struct {
	mu      sync.Mutex // guards the fields below
	entries map[digest]verified
	bytes   int
}

// verified is a token and the keys that it was verified with. It is valid only with those keys.
type verified struct {
	token *Token
	keys  *keySet
}

func (c *tokenCache) get(d digest) (verified, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.entries[d]
	return v, ok
}

// put adds a token of the given encoded size. A full cache is emptied first.
func (c *tokenCache) put(d digest, size int, v verified) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.entries[d]; !ok {
		if c.entries == nil || c.bytes+size > maxCachedBytes {
			c.entries, c.bytes = map[digest]verified{}, 0
		}
		c.bytes += size
	}
	c.entries[d] = v
}
