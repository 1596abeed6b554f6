package throttle

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"hash/maphash"
	"sync"
	"time"
)

const (
	// repeatWindow is how long a failed attempt is recognized after its budget has refilled.
	repeatWindow = 10 * time.Minute

	// maxDebt bounds the wait of a source or user. Concurrent guesses can all be admitted before
	// the first one fails; each failure beyond the budget then adds one interval to the wait.
	maxDebt = 10 * time.Minute
)

// Attempt is one login attempt. User must be the name that Secret is checked for. For a secret that
// is valid with any name, such as a token, it must be a constant.
type Attempt struct {
	Source string // the peer address, as text
	User   string
	Secret string
}

// Throttle records failed logins in bounded memory. It keeps only keyed digests of an Attempt, is
// safe for concurrent use and starts no goroutine.
type Throttle struct {
	start     time.Time
	seed      maphash.Seed
	secretKey []byte

	mu      sync.Mutex
	sources budgets
	users   budgets // of users who have logged in, by source and user
	repeats budgets // of failed attempts, by source, user and secret
}

// New returns a Throttle in which every budget is full.
func New() *Throttle {
	return &Throttle{
		start:     time.Now(),
		seed:      maphash.MakeSeed(),
		secretKey: []byte(rand.Text()),
		sources:   budgets{},
		users:     budgets{},
		repeats:   budgets{},
	}
}

// Admit returns 0 if the attempt may be checked, and otherwise the time until its budget allows
// another failure. Admit changes nothing, so it may be called again right before an expensive check.
func (t *Throttle) Admit(a Attempt) (retryAfter time.Duration) {
	k := t.keysOf(a)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.start)
	if _, known := t.users[k.user]; known {
		retryAfter = t.users.wait(k.user, now)
	} else {
		retryAfter = t.sources.wait(k.source, now)
	}
	if retryAfter > 0 {
		// This answer is independent of the secret, so it does not show what other clients tried.
		return retryAfter
	}
	return t.repeats.wait(k.repeat, now)
}

// Failed records that the attempt was checked and its secret was wrong.
func (t *Throttle) Failed(a Attempt) {
	k := t.keysOf(a)
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.start)
	full, seen := t.repeats[k.repeat]
	// A repeat adds no debt, so a secret that becomes valid is admitted within one interval.
	t.repeats.charge(k.repeat, now, interval)
	if seen && now-full < repeatWindow {
		return
	}
	if _, known := t.users[k.user]; known {
		t.users.charge(k.user, now, maxDebt)
		// The source's budget did not admit this guess, so the guess adds no debt to it.
		t.sources.charge(k.source, now, interval)
		return
	}
	t.sources.charge(k.source, now, maxDebt)
}

// Succeeded records a login, which gives the user a separate budget at that source.
func (t *Throttle) Succeeded(a Attempt) {
	k := t.keysOf(a)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.users.touch(k.user, time.Since(t.start))
	delete(t.repeats, k.repeat)
}

// keys locate an attempt's three budgets. They depend on random keys, so a client cannot construct
// a collision.
type keys struct{ source, user, repeat uint64 }

func (t *Throttle) keysOf(a Attempt) keys {
	type sourceUser struct {
		source uint64
		user   string
	}
	var k keys
	k.source = maphash.Comparable(t.seed, sourceOf(a.Source))
	k.user = maphash.Comparable(t.seed, sourceUser{k.source, a.User})

	message := binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(a.Secret)+sha256.Size), k.user)
	mac := hmac.New(sha256.New, t.secretKey)
	mac.Write(append(message, a.Secret...))
	k.repeat = binary.BigEndian.Uint64(mac.Sum(message[:0]))
	return k
}
