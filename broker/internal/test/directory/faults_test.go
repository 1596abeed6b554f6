package directory

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
)

func login(ctx context.Context, c *ldap.Client, name, password string) (*ldap.User, error) {
	return c.Login(ctx, ldap.Attempt{Name: name, Password: password, Admit: func() bool { return true }, Mismatch: func() {}})
}

func expectLogin(t *testing.T, c *ldap.Client, name string) *ldap.User {
	t.Helper()
	user, err := login(t.Context(), c, name, password)
	must(t, err)
	return user
}

func expectRefused(t *testing.T, c *ldap.Client, name, password string) {
	t.Helper()
	if _, err := login(t.Context(), c, name, password); !errors.Is(err, ldap.ErrRefused) {
		t.Errorf("%.50q with %.50q: got %v, want a refusal", name, password, err)
	}
}

func expectUnavailable(t *testing.T, c *ldap.Client, name, cause string) {
	t.Helper()
	_, err := login(t.Context(), c, name, password)
	if err == nil || errors.Is(err, ldap.ErrRefused) || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "secret") {
		t.Errorf("%s: got %v, want a failure with %q", name, err, cause)
	}
}

// within checks the virtual time that a step takes.
func within(t *testing.T, limit time.Duration, step func()) {
	t.Helper()
	start := time.Now()
	step()
	if time.Since(start) > limit {
		t.Errorf("took %v, want at most %v", time.Since(start), limit)
	}
}

func TestServerWithoutWorkingTLSGetsNoPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, url := range []string{"ldaps://unroutable", "ldaps://silent", "ldap://silent", "ldap://not-reading",
			"ldap://one-answer", "ldap://stray-answer", "ldap://no-starttls"} {
			f, config := newFake(), fakeConfig(url)
			config.Plaintext = false
			within(t, 3300*time.Millisecond, func() { expectUnavailable(t, f.client(t, config), "alice", url) })
			f.expectBinds(t, 0)
		}
	})
}

func TestDeadServersSlowOnlyTheFirstLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake().client(t, fakeConfig("ldap://unroutable", "ldap://silent", "ldap://one-answer", "ldap://good"))
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		_, _ = login(ctx, c, "alice", password)
		within(t, 3*time.Second, func() { expectLogin(t, c, "alice") })
		within(t, 0, func() { expectLogin(t, c, "bob") })
		expectRefused(t, c, "bob", "wrong")
		if c.Failures() != 3 {
			t.Errorf("counted %d failures, want 3", c.Failures())
		}
	})
}

func TestLookupOutlastsAnImpatientLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, guesses := newFake(), make(chan struct{}, 2)
		c := f.client(t, fakeConfig("ldap://silent", "ldap://good"))
		for _, password := range []string{password, "wrong"} {
			if _, err := c.Login(t.Context(), ldap.Attempt{Name: "alice", Password: password, Patience: time.Second,
				Admit: func() bool { return true }, Mismatch: func() { guesses <- struct{}{} }}); err == nil {
				t.Error("the login has waited")
			}
		}
		<-guesses
		f.expectBinds(t, 2)
		expectLogin(t, c, "alice")
		expectRefused(t, c, "alice", "wrong")
		f.expectBinds(t, 0)
		time.Sleep(10 * time.Second)
		expectRefused(t, c, "alice", "wrong")
		f.expectBinds(t, 1)
	})
}

func TestHangingBindsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.hangs = "uid=slow"
		c := f.client(t, fakeConfig("ldap://good"))
		var logins sync.WaitGroup
		defer logins.Wait()
		for i := range 100 {
			logins.Go(func() { expectUnavailable(t, c, "slow"+strings.Repeat(" ", i), "") })
		}
		synctest.Wait()
		f.expectBinds(t, 4)
		within(t, 0, func() { expectLogin(t, c, "alice") })
		f.expectBinds(t, 1)
		for i := range 100 {
			logins.Go(func() { expectUnavailable(t, c, fmt.Sprint("slow", i), "") })
		}
		synctest.Wait()
		f.expectBinds(t, 32-4)
		within(t, 0, func() { expectLogin(t, c, "alice") }) // from the cache
	})
}

func TestSilentlyDroppedConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		c := f.client(t, fakeConfig("ldap://good"))
		expectLogin(t, c, "alice")
		expectLogin(t, c, "bob")
		f.locked(func() { f.forgotten = f.dials })
		expectLogin(t, c, "carol")
		if f.dials != 2 || c.Failures() != 0 {
			t.Errorf("%d connections and %d failures, want 2 and 0", f.dials, c.Failures())
		}
	})
}

func TestInvalidCredentialsAreNotSent(t *testing.T) {
	f, long := newFake(), strings.Repeat("a", 1<<20)
	c := f.client(t, fakeConfig("ldap://good"))
	for _, name := range []string{"", " ", "alice\x00", "a\nb", "\xff", long} {
		expectRefused(t, c, name, password)
	}
	for _, password := range []string{"", "\x00", password + "\x00", long} {
		expectRefused(t, c, "alice", password)
	}
	f.expectBinds(t, 0)
}

func TestPartialGroupsAreAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		c := f.client(t, fakeConfig("ldap://good"))
		for i := range 1024 {
			f.groups = append(f.groups, fmt.Sprint("cn=", i))
		}
		expectUnavailable(t, c, "alice", "more than 1024")
		f.locked(func() { f.groups = []string{"cn=admins", "staff"} })
		expectUnavailable(t, c, "alice", "not a DN")
		f.locked(func() { f.memberOf = "memberOf;range=0-1499" })
		expectUnavailable(t, c, "alice", "truncates")
		expectUnavailable(t, c, "ALICE", "truncates")
		if c.Unavailable() {
			t.Error("one user's failure is reported as an outage")
		}
		expectUnavailable(t, c, "bob", "truncates")
		during := c.Unavailable()
		f.locked(func() { f.groups, f.memberOf = nil, "memberOf" })
		expectLogin(t, c, "alice")
		if !during || c.Unavailable() {
			t.Error("want an outage that ends with the next login")
		}
	})
}
