package ledger

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
)

// Body returns size pseudo-random bytes that depend on id and size. Unlike constant padding, they
// reveal a part that was moved, or that belongs to another message.
func Body(id string, size int) []byte {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Appendf(nil, "%s|%d", id, size))).Read(body) // never fails
	return body
}

// IsBody reports whether body is a complete, non-empty result of Body for id.
func IsBody(id string, body []byte) bool {
	return len(body) > 0 && bytes.Equal(body, Body(id, len(body)))
}
