package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/fsm"
)

// test12 is the password "test12" as RabbitMQ hashes it.
const test12 = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"

// oneUser is a state in which only the user alice can exist.
type oneUser struct {
	user       fsm.UserInfo
	permission fsm.PermissionInfo
	topics     []fsm.TopicPermissionInfo
}

func (s *oneUser) create(number uint64) {
	s.user = fsm.UserInfo{Number: number, Name: "alice", Algorithm: password.SHA256, Hash: test12}
}

func (s *oneUser) Vhosts() []fsm.VhostInfo { return nil }

func (s *oneUser) User(name string) (fsm.UserInfo, bool) {
	if name == "" || name != s.user.Name {
		return fsm.UserInfo{}, false
	}
	return s.user, true
}

func (s *oneUser) Users() []fsm.UserInfo              { return []fsm.UserInfo{s.user} }
func (*oneUser) Adoption(string) (fsm.Adoption, bool) { return fsm.Adoption{}, false }
func (*oneUser) DefaultLogins() fsm.DefaultLogins     { return nil }
func (*oneUser) ConsoleKey() string                   { return "0123456789abcdef0123456789abcdef" }
func (*oneUser) LoggedOut(uint64) bool                { return false }
func (*oneUser) FeatureLevel() uint16                 { return 0 }
func (*oneUser) AccessDefaults() fsm.AccessDefaults   { return fsm.AccessDefaults{} }

func (s *oneUser) Permission(uint64, string) (fsm.PermissionInfo, bool) { return s.permission, true }

func (s *oneUser) UserTopicPermissions(uint64, string) []fsm.TopicPermissionInfo { return s.topics }

func newTestAuthenticator(state State, catchUp func() error) *Authenticator {
	d := NewDirectory(Settings{DefaultUser: Guest, DefaultPassword: Guest, LoopbackUsers: []string{Guest}})
	d.Attach(state)
	return NewAuthenticator(d, nil, func(context.Context) error { return catchUp() },
		NewAudit(slog.New(slog.DiscardHandler)))
}

func upToDate() error { return nil }

const remote = "192.0.2.1:1000"

func TestLoginOutcomes(t *testing.T) {
	state := new(oneUser)
	state.create(1)
	a := newTestAuthenticator(state, upToDate)
	for _, c := range []struct {
		login Login
		ok    bool
	}{
		{Login{User: "alice", Secret: "test12", Peer: remote}, true},
		{Login{User: "alice", Secret: "Test12", Peer: remote}, false},
		{Login{User: "alice", Peer: remote}, false},
		{Login{Peer: remote}, false},
		{Login{User: Guest, Secret: Guest, Peer: "[::ffff:127.0.0.1]:1"}, true},
		{Login{User: Guest, Secret: Guest, Peer: remote}, false},
		{Login{User: Guest, Secret: Guest, Peer: "127.0.0.1:1 (proxy)"}, false},
		{Login{Method: ByCertificate, User: "alice", Peer: remote}, true},
		{Login{Method: ByCertificate, User: "bob", Peer: remote}, false},
		{Login{Method: ByCertificate, User: Guest, Peer: remote}, false},
		{Login{Method: ByCertificate, Peer: remote}, false},
		{Login{Method: Malformed, User: "alice", Secret: "test12", Peer: remote}, false},
		{Login{Method: ByToken, Secret: "a.b.c", Peer: remote}, false},
	} {
		if _, err := a.Authenticate(t.Context(), c.login); (err == nil) != c.ok {
			t.Errorf("%+v: got error %v, want success = %v", c.login, err, c.ok)
		}
	}
}

func TestLaggingNodeCatchesUpBeforeRefusing(t *testing.T) {
	state, leaderless := new(oneUser), true
	a := newTestAuthenticator(state, func() error {
		if leaderless {
			return errors.New("no leader")
		}
		state.create(1)
		return nil
	})
	alice := Login{User: "alice", Secret: "test12", Peer: remote}
	if _, err := a.Authenticate(t.Context(), alice); err == nil || err.Outcome != Unavailable {
		t.Errorf("without a leader: got %+v, want Unavailable", err)
	}
	if _, err := a.Authenticate(t.Context(), Login{User: Guest, Secret: "wrong"}); err == nil || err.Outcome != Refused {
		t.Errorf("the default user without a leader: got %+v, want Refused", err)
	}
	leaderless = false
	if _, err := a.Authenticate(t.Context(), alice); err != nil {
		t.Errorf("with a leader: %v", err)
	}
}

func TestIdentityDoesNotOutliveItsUserOrPassword(t *testing.T) {
	state := new(oneUser)
	state.create(1)
	a := newTestAuthenticator(state, upToDate)
	id, failure := a.Authenticate(t.Context(), Login{User: "alice", Secret: "test12"})
	if failure != nil {
		t.Fatal(failure)
	}
	state.user.Hash = "other"
	if _, err := a.directory.Resolve(id); err != nil {
		t.Errorf("a new password ended the identity: %v", err)
	}
	if a.directory.CheckPassword(id) == nil {
		t.Error("the old password may still open a session")
	}
	state.create(2)
	if _, err := a.directory.Resolve(id); err == nil {
		t.Error("the identity resolves to a later user of the same name")
	}
}

func TestGuessingIsThrottledPerSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The default user needs no slow hash, and may log in from any loopback address.
		const first, other = "127.0.0.1:1000", "127.0.0.2:1000"
		a := newTestAuthenticator(new(oneUser), upToDate)
		try := func(secret, peer string) *LoginError {
			_, err := a.Authenticate(t.Context(), Login{User: Guest, Secret: secret, Peer: peer})
			return err
		}
		began := time.Now()
		for i := range 80 {
			try(fmt.Sprint("sequential", i), first)
		}
		if took := time.Since(began); took < 55*time.Second {
			t.Errorf("80 guesses took %v, want about a second for each after the first 20", took)
		}
		if err := try(Guest, first); err != nil {
			t.Errorf("a sequential guesser locked the user out: %v", err)
		}

		var checked atomic.Int64
		var guessers sync.WaitGroup
		for i := range 2000 {
			guessers.Go(func() {
				if try(fmt.Sprint("concurrent", i), other).Outcome == Refused {
					checked.Add(1)
				}
			})
		}
		guessers.Wait()
		if n := checked.Load(); n > 1000 {
			t.Errorf("%d of 2000 concurrent guesses were checked, want about 120", n)
		}
		if err := try(Guest, "127.0.0.3:1000"); err != nil {
			t.Errorf("a third source was affected: %v", err)
		}
	})
}
