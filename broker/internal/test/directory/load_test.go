package directory

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
)

// delayAnswer passes virtual time if a fake server's host name is a duration.
func delayAnswer(host string) {
	if delay, err := time.ParseDuration(host); err == nil {
		time.Sleep(delay)
	}
}

func concurrently(count int, client func(i int)) {
	var clients sync.WaitGroup
	for i := range count {
		clients.Go(func() { client(i) })
	}
	clients.Wait()
}

func (f *fake) uncachedClient(t *testing.T, servers ...string) *ldap.Client {
	config := fakeConfig(servers...)
	config.CacheTime = 0
	return f.client(t, config)
}

func TestOverloadKeepsThePoolWorking(t *testing.T) {
	for _, load := range []struct {
		names   int
		timeout time.Duration
	}{{400, 8 * time.Second}, {1, 8 * time.Second}, {400, 3 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			f, start := newFake(), time.Now()
			c := f.uncachedClient(t, "ldap://490ms", "ldap://silent") // 16 logins a second
			var accepted atomic.Int64
			concurrently(400, func(i int) {
				time.Sleep(time.Duration(i) * 20 * time.Millisecond)
				for time.Since(start) < 30*time.Second {
					ctx, cancel := context.WithTimeout(t.Context(), load.timeout)
					_, err := login(ctx, c, fmt.Sprint("user", i%load.names), password)
					cancel()
					if err == nil && time.Since(start) > 15*time.Second {
						accepted.Add(1)
						time.Sleep(5 * time.Second)
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
			time.Sleep(time.Minute)
			f.locked(func() {
				if accepted.Load() < 15*16 || f.dials > 32 || c.Failures() > 0 {
					t.Errorf("%v: %d logins, %d connections, %d failures", load, accepted.Load(), f.dials, c.Failures())
				}
			})
		})
	}
}

func TestWaitingLoginsLeaveAFrozenServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake().client(t, fakeConfig("ldap://silent", "ldap://good"))
		within(t, 3*time.Second, func() { concurrently(200, func(i int) { expectLogin(t, c, fmt.Sprint("user", i)) }) })
		if c.Failures() != 32 {
			t.Errorf("counted %d failures, want one for each connection", c.Failures())
		}
	})
}

func TestConcurrentLoginsSendAPasswordOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		c := f.uncachedClient(t, "ldap://10ms")
		concurrently(50, func(int) { expectRefused(t, c, "alice", "wrong") })
		f.expectBinds(t, 1)
	})
}

func TestAlternatingWrongPasswordsAreSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		c := f.client(t, fakeConfig("ldap://good"))
		for i := range 10 {
			expectRefused(t, c, "alice", fmt.Sprint("wrong", i%2))
		}
		f.expectBinds(t, 2)
	})
}

func TestSharedLookupAdmitsEachLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake().uncachedClient(t, "ldap://10ms")
		concurrently(4, func(i int) {
			time.Sleep(time.Duration(i) * 4 * time.Millisecond)
			_, err := c.Login(t.Context(), ldap.Attempt{Name: "alice", Password: password, Admit: func() bool {
				time.Sleep(5 * time.Millisecond)
				return i%2 == 1
			}})
			if want := []error{ldap.ErrNotAdmitted, nil}[i%2]; !errors.Is(err, want) {
				t.Errorf("login %d: got %v, want %v", i, err, want)
			}
		})
	})
}

func TestRetryFindsALateResultWithoutTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		c := f.uncachedClient(t, "ldap://500ms")
		for password, want := range map[string]error{password: nil, "wrong": ldap.ErrRefused} {
			a := ldap.Attempt{Name: "alice", Password: password, Patience: time.Millisecond, Admit: func() bool { return true }, Mismatch: func() {}}
			var err error
			for range 4 {
				_, err = c.Login(t.Context(), a)
				time.Sleep(time.Second)
			}
			f.expectBinds(t, 1)
			if !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
		time.Sleep(5 * time.Second)
		expectLogin(t, c, "alice")
		expectLogin(t, c, "alice")
		f.expectBinds(t, 2)
	})
}
