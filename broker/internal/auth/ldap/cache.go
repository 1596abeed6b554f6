package ldap

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"strings"
	"sync"
	"time"
)

const maxCached = 16384 // logins

// cache remembers the last login of each name, as the client spelled it. Of a password it keeps
// only a digest under a random key.
type cache struct {
	key      []byte
	lifetime time.Duration

	mu     sync.Mutex
	logins map[string]cachedLogin // guarded by mu
}

type cachedLogin struct {
	digest  []byte
	user    *User
	expires time.Time
}

func newCache(lifetime time.Duration) *cache {
	return &cache{key: []byte(rand.Text()), lifetime: lifetime, logins: map[string]cachedLogin{}}
}

func (c *cache) digest(name, password string) []byte {
	mac := hmac.New(sha256.New, c.key)
	mac.Write([]byte(name + "\x00" + password))
	return mac.Sum(nil)
}

// get returns the user of a cached login, or else whether the name is cached with another password.
func (c *cache) get(name, password string) (user *User, mismatch bool) {
	c.mu.Lock()
	login := c.logins[name]
	c.mu.Unlock()
	switch {
	case !time.Now().Before(login.expires):
		return nil, false
	case !hmac.Equal(login.digest, c.digest(name, password)):
		return nil, true
	}
	return login.user, false
}

// put adds a login. It stays for atLeast if that exceeds the lifetime. If the cache is full,
// an arbitrary one is evicted.
func (c *cache) put(name, password string, user *User, atLeast time.Duration) {
	lifetime := max(c.lifetime, atLeast)
	if lifetime <= 0 {
		return
	}
	login := cachedLogin{c.digest(name, password), user, time.Now().Add(lifetime)}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.logins, name)
	for other := range c.logins {
		if len(c.logins) < maxCached {
			break
		}
		delete(c.logins, other)
	}
	c.logins[strings.Clone(name)] = login // name may share its memory with the password
}
