package throttle

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const host = "192.0.2.1:4000"

var (
	valid = Attempt{host, "app", "right"}
	stale = Attempt{host, "app", "stale"}
)

func inBubble(t *testing.T, test func(t *testing.T, th *Throttle)) {
	synctest.Test(t, func(t *testing.T) { test(t, New()) })
}

// guess is the i-th of a series of attempts from host, each with its own port, user and secret.
func guess(i int) Attempt {
	return Attempt{fmt.Sprint("192.0.2.1:", i%60000), fmt.Sprint("user", i), strconv.Itoa(i)}
}

func guessAtApp(i int) Attempt { return Attempt{host, "app", strconv.Itoa(i)} }

func repeatStale(int) Attempt { return stale }

// failFor makes ten attempts per second, from now until d has passed. It fails those that are
// admitted, and returns their number.
func failFor(th *Throttle, d time.Duration, attempt func(int) Attempt) (admitted int) {
	for i, end := 0, time.Now().Add(d); ; i++ {
		if a := attempt(i); th.Admit(a) == 0 {
			th.Failed(a)
			admitted++
		}
		if !time.Now().Before(end) {
			return admitted
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// fail records n failures at one instant, as of attempts that were admitted concurrently.
func fail(th *Throttle, n int, attempt func(int) Attempt) {
	for i := range n {
		th.Failed(attempt(i))
	}
}

func expectWait(t *testing.T, th *Throttle, a Attempt, want time.Duration) {
	t.Helper()
	if got := th.Admit(a); got != want {
		t.Errorf("Admit(%v) = %v, want %v", a, got, want)
	}
}

func TestBurstThenRecovery(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		for range 2 {
			for i := range burst {
				expectWait(t, th, guess(i), 0)
				th.Failed(guess(i))
			}
			expectWait(t, th, valid, interval)
			expectWait(t, th, Attempt{"192.0.2.2:4000", "app", "right"}, 0)
			time.Sleep(interval)
			expectWait(t, th, valid, 0)
			time.Sleep(time.Hour)
		}
	})
}

func TestSustainedRateIsOnePerSecond(t *testing.T) {
	for name, attempt := range map[string]func(int) Attempt{
		"many users": guess, "one user": guessAtApp, "one secret": repeatStale,
		"one secret for many users": func(i int) Attempt { return Attempt{host, strconv.Itoa(i), "x"} },
	} {
		for _, known := range []bool{false, true} {
			inBubble(t, func(t *testing.T, th *Throttle) {
				if known {
					th.Succeeded(valid)
				}
				if got := failFor(th, time.Minute, attempt); got != burst+60 {
					t.Errorf("%s, known %v: %d admitted, want %d", name, known, got, burst+60)
				}
			})
		}
	}
}

func TestConcurrentGuessesAddBoundedDebt(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		fail(th, burst+9, guess)
		expectWait(t, th, valid, 10*interval)
		fail(th, 2000, guessAtApp)
		expectWait(t, th, valid, maxDebt)
	})
}

func TestCorrectLoginsAreNeverThrottled(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		fail(th, burst-1, guessAtApp)
		var wg sync.WaitGroup
		for i := range 5000 {
			wg.Go(func() {
				a := guess(i % 100)
				expectWait(t, th, a, 0)
				time.Sleep(time.Millisecond)
				th.Succeeded(a)
			})
		}
		wg.Wait()
	})
}

func TestStalePasswordThrottlesOnlyItself(t *testing.T) {
	for _, known := range []bool{false, true} {
		inBubble(t, func(t *testing.T, th *Throttle) {
			if known {
				th.Succeeded(valid)
			}
			fail(th, 5000, repeatStale)
			failFor(th, 2*repeatWindow, repeatStale)
			expectWait(t, th, stale, interval)
			expectWait(t, th, valid, 0)
			expectWait(t, th, guess(0), 0)
		})
	}
}

func TestSecretThatBecomesValidRecoversInOneInterval(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		fail(th, 5000, repeatStale)
		time.Sleep(interval)
		expectWait(t, th, stale, 0)
		th.Succeeded(stale)
		fail(th, burst-1, repeatStale)
		expectWait(t, th, stale, 0)
	})
}

func TestThrottledSourceGetsOneAnswerForAllSecrets(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		fail(th, burst, repeatStale)
		time.Sleep(interval / 4)
		fail(th, burst+3, guess)
		want := th.Admit(valid)
		if want == 0 {
			t.Fatal("the source is not throttled")
		}
		expectWait(t, th, stale, want)
		expectWait(t, th, guess(0), want)
	})
}

func TestKnownUserHasItsOwnBudget(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		th.Succeeded(valid)
		th.Succeeded(Attempt{"192.0.2.2:4000", "elsewhere", "right"})
		time.Sleep(30 * 24 * time.Hour)
		fail(th, burst, guess)
		expectWait(t, th, valid, 0)
		expectWait(t, th, Attempt{host, "elsewhere", "right"}, interval)
	})
}

func TestGuessesAtKnownUserAlsoUseTheSourcesBudget(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		th.Succeeded(valid)
		fail(th, burst+4, guessAtApp)
		expectWait(t, th, valid, 5*interval)
		expectWait(t, th, guess(0), interval)
	})
}

func TestLoginDoesNotRestoreABudget(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		th.Succeeded(valid)
		fail(th, burst, guessAtApp)
		th.Succeeded(valid)
		expectWait(t, th, guessAtApp(burst), interval)
		expectWait(t, th, guess(0), interval)
	})
}

func TestEvictionKeepsThrottledBudgets(t *testing.T) {
	inBubble(t, func(t *testing.T, th *Throttle) {
		th.Succeeded(valid)
		fail(th, burst, guessAtApp)
		for i := range maxBudgets + maxBudgets/2 {
			a := Attempt{fmt.Sprintf("10.%d.%d.%d:1", i>>16, i>>8&255, i&255), "user", "right"}
			th.Succeeded(a)
			a.Secret = "wrong"
			th.Failed(a)
		}
		for _, table := range []budgets{th.sources, th.users, th.repeats} {
			if len(table) != maxBudgets {
				t.Errorf("a table holds %d budgets, want %d", len(table), maxBudgets)
			}
		}
		expectWait(t, th, guess(0), interval)
		if th.users.wait(th.keysOf(valid).user, 0) != interval {
			t.Error("the user's exhausted budget was evicted")
		}
	})
}

func BenchmarkAdmit(b *testing.B) {
	th := New()
	th.Failed(stale)
	for b.Loop() {
		th.Admit(valid)
	}
}

func BenchmarkSucceeded(b *testing.B) {
	th := New()
	for b.Loop() {
		th.Succeeded(valid)
	}
}
