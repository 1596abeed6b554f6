package password

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
)

// maxRemembered bounds the right passwords, and separately the wrong ones, that a Hasher remembers.
const maxRemembered = 1 << 15

// digestKey exists only in this process's memory.
var digestKey = []byte(rand.Text())

// digest identifies a secret without containing it. Its key is unknown to clients, so the timing of
// a map lookup by digest reveals nothing about the secret.
type digest [sha256.Size]byte

func digestOf(parts ...string) (d digest) {
	message := make([]byte, 0, 256)
	for _, part := range parts {
		message = append(binary.AppendUvarint(message, uint64(len(part))), part...)
	}
	mac := hmac.New(sha256.New, digestKey)
	mac.Write(message)
	mac.Sum(d[:0])
	return d
}

// cache is a map of at most maxRemembered entries.
type cache[V any] map[digest]V

// put stores an entry. A full cache first evicts a random one.
func (c cache[V]) put(key digest, value V) {
	if _, ok := c[key]; !ok && len(c) >= maxRemembered {
		for victim := range c {
			delete(c, victim)
			break
		}
	}
	c[key] = value
}
