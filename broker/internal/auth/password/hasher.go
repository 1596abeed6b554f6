package password

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"sync"
	"sync/atomic"
)

const (
	maxRunning = 2   // slow hashes at once
	maxWaiting = 512 // slow hashes waiting to start; identical attempts count as one
)

// ErrBusy means that too many slow hashes are waiting.
var ErrBusy = errors.New("too many passwords are waiting to be checked; try again in a few seconds")

// ErrMismatch is matched, with errors.Is, by an error of Verify if the right password would have
// been accepted without a slow hash. The client has then learned that its guess is wrong, so the
// caller must count a failed login. The error keeps the text and identity of its cause.
var ErrMismatch = errors.New("the password is wrong")

type mismatchError struct{ error }

func (e mismatchError) Unwrap() []error { return []error{e.error, ErrMismatch} }

// Hasher creates and verifies hashes. It is safe for concurrent use and starts no goroutine.
type Hasher struct {
	derive  func(a argon, password string) []byte
	running chan struct{} // one element per running slow hash
	pending atomic.Int32  // slow hashes that are running or waiting

	mu     sync.Mutex
	right  cache[digest]     // the last right attempt, by hash
	wrong  cache[struct{}]   // by attempt
	checks map[digest]*check // in progress, by attempt
}

// check is the verification that concurrent identical attempts share. One caller at a time tries to
// compute it. If that caller is cancelled or refused, the next one takes over.
type check struct {
	callers int           // guarded by Hasher.mu
	turn    chan struct{} // holds an element while a caller computes, and once done is closed
	done    chan struct{} // closed when matched is set
	matched bool
}

// NewHasher returns a Hasher that remembers nothing yet.
func NewHasher() *Hasher {
	return &Hasher{
		derive:  argon.derive,
		running: make(chan struct{}, maxRunning),
		right:   cache[digest]{},
		wrong:   cache[struct{}]{},
		checks:  map[digest]*check{},
	}
}

// Hash returns an argon2id hash with a random salt. An empty password gives an empty Text. The
// error is ErrBusy or that of ctx.
func (h *Hasher) Hash(ctx context.Context, password string) (Hash, error) {
	if password == "" {
		return Hash{Algorithm: Argon2id}, nil
	}
	a := blankArgon(make([]byte, saltLength))
	rand.Read(a.salt)
	key, err := h.slowHash(ctx, a, password, nil)
	if err != nil {
		return Hash{}, err
	}
	a.key = key
	return a.hash(), nil
}

// Verify reports whether password matches hash. An empty password never matches.
//
// A repeated attempt is answered from memory. Any other wrong password costs a slow hash, even if
// hash is a fast, empty or malformed one, so that timing does not show which users exist.
//
// admit, unless nil, is called after waiting and right before this call starts a slow hash. The
// error is that of admit, that of ctx or ErrBusy; see also [ErrMismatch].
func (h *Hasher) Verify(
	ctx context.Context, hash Hash, password string, admit func() error,
) (bool, error) {
	if password == "" {
		return false, nil
	}
	if hash.matchesSalted(password) {
		return true, nil
	}
	hashID := digestOf("hash", hash.Algorithm, hash.Text)
	attempt := digestOf("attempt", hash.Algorithm, hash.Text, password)

	h.mu.Lock()
	right, rightKnown := h.right[hashID]
	_, isWrong := h.wrong[attempt]
	if isRight := rightKnown && hmac.Equal(right[:], attempt[:]); isRight || isWrong {
		h.mu.Unlock()
		return isRight, nil
	}
	c := h.joinLocked(attempt)
	h.mu.Unlock()
	defer h.leave(attempt, c)

	matched, err := c.result(ctx, func() (bool, error) {
		matched, err := h.matchesSlowly(ctx, hash, password, admit)
		if err == nil {
			h.remember(hashID, attempt, matched)
		}
		return matched, err
	})
	if _, isSalted := saltedDigests[hash.Algorithm]; err != nil && (rightKnown || isSalted) {
		err = mismatchError{err}
	}
	return matched, err
}

func (h *Hasher) joinLocked(attempt digest) *check {
	c := h.checks[attempt]
	if c == nil {
		c = &check{turn: make(chan struct{}, 1), done: make(chan struct{})}
		h.checks[attempt] = c
	}
	c.callers++
	return c
}

func (h *Hasher) leave(attempt digest, c *check) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c.callers--
	if c.callers == 0 {
		delete(h.checks, attempt)
	}
}

func (h *Hasher) remember(hashID, attempt digest, matched bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if matched {
		h.right.put(hashID, attempt)
	} else {
		h.wrong.put(attempt, struct{}{})
	}
}

// result waits for another caller's result, or for the turn to run compute.
func (c *check) result(ctx context.Context, compute func() (bool, error)) (bool, error) {
	select {
	case <-c.done:
		return c.matched, nil
	case <-ctx.Done():
		return false, ctx.Err()
	case c.turn <- struct{}{}:
	}
	matched, err := compute()
	if err != nil {
		<-c.turn
		return false, err
	}
	c.matched = matched
	close(c.done)
	return matched, nil
}

// matchesSlowly reports whether hash is an argon2id hash of password. It runs a slow hash for any
// other kind of hash too.
func (h *Hasher) matchesSlowly(
	ctx context.Context, hash Hash, password string, admit func() error,
) (bool, error) {
	a, err := parseArgon(hash.Text)
	valid := err == nil && hash.Algorithm == Argon2id
	if !valid {
		a = blankArgon(make([]byte, saltLength))
	}
	key, err := h.slowHash(ctx, a, password, admit)
	if err != nil {
		return false, err
	}
	return subtle.ConstantTimeCompare(key, a.key) == 1 && valid, nil
}

// slowHash derives a key once fewer than maxRunning are being derived.
func (h *Hasher) slowHash(
	ctx context.Context, a argon, password string, admit func() error,
) ([]byte, error) {
	defer h.pending.Add(-1)
	if h.pending.Add(1) > maxRunning+maxWaiting {
		return nil, ErrBusy
	}
	select {
	case h.running <- struct{}{}:
		defer func() { <-h.running }()
	case <-ctx.Done():
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if admit != nil {
		if err := admit(); err != nil {
			return nil, err
		}
	}
	return h.derive(a, password), nil
}
