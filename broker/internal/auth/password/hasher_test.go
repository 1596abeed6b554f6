package password

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const hashTime = 30 * time.Millisecond

var errRefused = errors.New("refused")

func refuse() error { return errRefused }

// fixture is a Hasher whose slow hash is counted and takes hashTime of virtual time.
type fixture struct {
	*Hasher
	t      *testing.T
	stored Hash // of "right"
	hashes atomic.Int32
}

func inBubble(t *testing.T, test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{Hasher: NewHasher(), t: t}
		f.derive = func(a argon, password string) []byte {
			f.hashes.Add(1)
			time.Sleep(hashTime)
			key := digestOf(string(a.salt), password)
			return key[:]
		}
		f.stored = mustHash(t, f.Hasher, "right")
		f.hashes.Store(0)
		test(t, f)
		if len(f.checks) != 0 || f.pending.Load() != 0 || len(f.running) != 0 {
			t.Errorf("left over: %d checks, %d pending, %d running",
				len(f.checks), f.pending.Load(), len(f.running))
		}
	})
}

func mustHash(t testing.TB, h *Hasher, password string) Hash {
	t.Helper()
	hash, err := h.Hash(t.Context(), password)
	if err != nil {
		t.Fatal(err)
	}
	return hash
}

func (f *fixture) expect(hash Hash, password string, want bool) {
	f.t.Helper()
	if got, err := f.Verify(f.t.Context(), hash, password, nil); got != want || err != nil {
		f.t.Errorf("Verify(%v, %q) = %v, %v; want %v", hash, password, got, err, want)
	}
}

func (f *fixture) expectHashes(want int32) {
	f.t.Helper()
	if got := f.hashes.Swap(0); got != want {
		f.t.Errorf("%d slow hashes, want %d", got, want)
	}
}

// guess starts n different wrong guesses and returns when they are all running or waiting.
func (f *fixture) guess(wg *sync.WaitGroup, n int) {
	for i := range n {
		wg.Go(func() { f.expect(Decoy(), strconv.Itoa(i), false) })
	}
	synctest.Wait()
}

func TestRealHashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{Hasher: NewHasher(), t: t}
		created := mustHash(t, f.Hasher, "pässword")
		if !strings.HasPrefix(created.Text, "$argon2id$v=19$m=19456,t=2,p=1$") {
			t.Errorf("created %v", created)
		}
		if parsed, err := Parse(created.Algorithm, created.Text); parsed != created || err != nil {
			t.Errorf("%v is imported as %v, %v", created, parsed, err)
		}
		for hash, password := range map[Hash]string{
			created:               "pässword",
			{Argon2id, argonText}: "password",
			{SHA256, sha256Text}:  "test12",
			{SHA512, sha512Text}:  "test12",
			{MD5, md5Text}:        "test12",
		} {
			f.expect(hash, password, true)
			f.expect(hash, password+" ", false)
		}
	})
}

func TestHashesAreSalted(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		if mustHash(t, f.Hasher, "right") == f.stored {
			t.Error("two hashes of one password are equal")
		}
	})
}

func TestEmptyPasswordNeverMatches(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		if hash := mustHash(t, f.Hasher, ""); hash.Text != "" {
			t.Errorf("the empty password has the hash %v", hash)
		}
		f.expect(Hash{}, "", false)
		// This is a valid hash of the empty password, with a salt of zeros.
		f.expect(Hash{MD5, "AAAAAPHT/4RDKXcyhi3yHcTlcmI="}, "", false)
	})
}

func TestWrongGuessCostsOneSlowHashForEveryKindOfHash(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		f.expect(f.stored, "right", true)
		f.expectHashes(1)
		for _, hash := range []Hash{
			f.stored, {SHA256, sha256Text}, {}, {Argon2id, "malformed"}, {"unknown", sha256Text},
			Decoy(), DecoyFor("a"), DecoyFor("b"),
		} {
			f.expect(hash, "guess", false)
			f.expectHashes(1)
			f.expect(hash, "guess", false)
			f.expectHashes(0)
			f.expect(hash, "another guess", false)
			f.expectHashes(1)
		}
		f.expect(DecoyFor("a"), "guess", false)
		f.expect(f.stored, "right", true)
		f.expect(Hash{SHA256, sha256Text}, "test12", true)
		f.expectHashes(0)
	})
}

func TestRememberedPasswordAppliesOnlyToItsHash(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		f.expect(f.stored, "right", true)
		f.expect(f.stored, "new", false)
		changed := mustHash(t, f.Hasher, "new")
		f.expect(changed, "right", false)
		f.expect(changed, "new", true)
		f.expect(Hash{SHA256, f.stored.Text}, "right", false)
	})
}

func TestConcurrentIdenticalAttemptsShareOneHash(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup
		for range 2500 {
			wg.Go(func() { f.expect(f.stored, "right", true) })
			wg.Go(func() { f.expect(f.stored, "stale", false) })
		}
		wg.Wait()
		f.expectHashes(2)
	})
}

func TestOneCallersErrorDoesNotFailTheOthers(t *testing.T) {
	for _, want := range []error{context.Canceled, errRefused} {
		inBubble(t, func(t *testing.T, f *fixture) {
			var wg sync.WaitGroup
			f.guess(&wg, maxRunning)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for range 2 {
				wg.Go(func() {
					if ok, err := f.Verify(ctx, f.stored, "right", refuse); ok || err != want {
						t.Errorf("got %v, %v; want %v", ok, err, want)
					}
				})
				synctest.Wait()
			}
			for range 10 {
				wg.Go(func() { f.expect(f.stored, "right", true) })
			}
			synctest.Wait()
			if want == context.Canceled {
				cancel()
			}
			wg.Wait()
			f.expectHashes(maxRunning + 1)
		})
	}
}

func TestRunningAndWaitingHashesAreBounded(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup
		start := time.Now()
		f.guess(&wg, maxRunning+maxWaiting)
		f.expectHashes(maxRunning)
		if _, err := f.Verify(t.Context(), f.stored, "right", nil); err != ErrBusy {
			t.Errorf("Verify: %v, want ErrBusy", err)
		}
		if _, err := f.Hash(t.Context(), "new"); err != ErrBusy {
			t.Errorf("Hash: %v, want ErrBusy", err)
		}
		wg.Wait()
		if got, want := time.Since(start), (maxRunning+maxWaiting)/maxRunning*hashTime; got != want {
			t.Errorf("the hashes took %v, want %v", got, want)
		}
		f.expect(f.stored, "right", true)
	})
}

func TestWaitingEndsWithTheContextAndPrecedesAdmit(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		var wg sync.WaitGroup
		start := time.Now()
		f.guess(&wg, maxRunning)
		ctx, cancel := context.WithTimeout(t.Context(), hashTime/2)
		defer cancel()
		_, err := f.Verify(ctx, f.stored, "right", refuse)
		if err != context.DeadlineExceeded || time.Since(start) != hashTime/2 {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		_, err = f.Verify(t.Context(), f.stored, "right", refuse)
		if err != errRefused || time.Since(start) != hashTime {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		wg.Wait()
		f.expectHashes(maxRunning)
	})
}

func TestErrorReportsAGuessThatIsKnownToBeWrong(t *testing.T) {
	inBubble(t, func(t *testing.T, f *fixture) {
		f.expect(f.stored, "right", true)
		for hash, want := range map[Hash]bool{f.stored: true, {MD5, md5Text}: true, Decoy(): false} {
			_, err := f.Verify(t.Context(), hash, "guess", refuse)
			if !errors.Is(err, errRefused) || err.Error() != errRefused.Error() {
				t.Errorf("%v: error %v, want that of admit", hash, err)
			}
			if errors.Is(err, ErrMismatch) != want {
				t.Errorf("%v: ErrMismatch is %v", hash, !want)
			}
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	c := cache[int]{}
	var key digest
	for i := range maxRemembered + 10 {
		copy(key[:], strconv.Itoa(i))
		c.put(key, i)
		if c[key] != i {
			t.Fatalf("entry %d was not stored", i)
		}
	}
	if len(c) != maxRemembered {
		t.Errorf("%d entries, want %d", len(c), maxRemembered)
	}
}

func BenchmarkHash(b *testing.B) {
	h := NewHasher()
	for b.Loop() {
		mustHash(b, h, "right")
	}
}

func BenchmarkVerifyRemembered(b *testing.B) {
	h := NewHasher()
	hash := mustHash(b, h, "right")
	verify := func() {
		if ok, err := h.Verify(b.Context(), hash, "right", nil); !ok {
			b.Fatal(ok, err)
		}
	}
	verify()
	for b.Loop() {
		verify()
	}
}
