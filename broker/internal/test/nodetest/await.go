package nodetest

import (
	"testing"
	"time"
)

const (
	// Timeout limits each wait. It passes in virtual time inside a synctest bubble.
	Timeout = time.Minute

	pollInterval = 5 * time.Millisecond
)

// Poll reports whether done returns true within Timeout.
func Poll(done func() bool) bool {
	for deadline := time.Now().Add(Timeout); !done(); time.Sleep(pollInterval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// Await ends the test unless done returns true within Timeout.
func Await(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !Poll(done) {
		t.Fatalf("timed out waiting for %s", what)
	}
}
