package auth

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/fsm"
)

func accessOf(t testing.TB, name string, state *oneUser) *Access {
	t.Helper()
	state.user = fsm.UserInfo{Number: 1, Name: name}
	d := NewDirectory(Settings{DefaultUser: Guest})
	d.Attach(state)
	p, err := d.Resolve(&Identity{Name: name, kind: storedUser, number: 1})
	if err != nil {
		t.Fatal(err)
	}
	return p.Access(fsm.VhostInfo{Number: 1, Name: "/"})
}

func TestPatternsAreUnanchoredAndEmptyMatchesNothing(t *testing.T) {
	a := accessOf(t, "alice", &oneUser{permission: fsm.PermissionInfo{Write: `^(?!amq\.).*`, Read: "ew"}})
	if !a.Allows(Read, "new1") || a.Allows(Read, "old") || a.Allows(Configure, "new1") {
		t.Error("want read access to new1 only")
	}
	for round := range 2 { // the second round is answered from the cache, as far as it reaches
		for i := range 2 * maxWritableCached {
			if !a.AllowsPublish(fmt.Sprint("x", i)) || a.AllowsPublish(fmt.Sprint("amq.", i)) || a.AllowsPublish("") {
				t.Fatalf("round %d, exchange %d: want write access to all but amq.*", round, i)
			}
		}
	}
	if n := len(*a.writable.Load()); n > maxWritableCached {
		t.Errorf("%d exchanges are cached, want at most %d", n, maxWritableCached)
	}
}

func TestTopicVariablesMatchLiterally(t *testing.T) {
	a := accessOf(t, "a.*", &oneUser{topics: []fsm.TopicPermissionInfo{{Exchange: "t", Write: "^{username}$"}}})
	if !a.AllowsTopic(Write, "t", "a.*") || a.AllowsTopic(Write, "t", "alice") || a.AllowsTopic(Read, "t", "a.*") {
		t.Error("want only the key a.* to be writable on t")
	}
	if a.LimitsTopics("other") || !a.AllowsTopic(Read, "other", "alice") {
		t.Error("an exchange without an entry is restricted")
	}
}

func TestUserNameIsNoTopicWildcard(t *testing.T) {
	for name, binds := range map[string]bool{"*": false, "#": false, "a.#": false, "*.b": false, "a.b": true, "a#EXT#@b.c": true, "a*": true} {
		const own = `^({username}\.|public$)`
		stored := accessOf(t, name, &oneUser{topics: []fsm.TopicPermissionInfo{{Exchange: "t", Write: own, Read: own}}})
		token, _ := oauth.FromScopes(name, []string{"read:*/t/{username}.*", "write:*/t/{username}.*", "read:*/t/public"})
		for kind, a := range map[string]*Access{"stored": stored, "token": {Principal: &Principal{token: token}}} {
			if a.AllowsTopic(Read, "t", name+".#") != binds || !a.AllowsTopic(Write, "t", name+".x") || !a.AllowsTopic(Read, "t", "public") {
				t.Errorf("%s user %q: want it to publish, to bind public, and to bind its own keys: %v", kind, name, binds)
			}
		}
	}
}

func TestVhostNameIsNoTopicWildcard(t *testing.T) {
	for vhost, binds := range map[string]bool{"*": false, "a.#": false, "a.b": true} {
		stored := accessOf(t, "u", new(oneUser))
		stored.vhost = vhost
		stored.loadTopics([]fsm.TopicPermissionInfo{{Exchange: "t", Read: `^({vhost}\.|public$)`}}, "")
		token, _ := oauth.FromScopes("u", []string{"read:*/t/{vhost}.*", "read:*/t/public"})
		for kind, a := range map[string]*Access{"stored": stored, "token": {Principal: &Principal{token: token}, vhost: vhost}} {
			if a.AllowsTopic(Read, "t", vhost+".#") != binds || !a.AllowsTopic(Read, "t", "public") {
				t.Errorf("%s user in %q: want it to bind public, and to bind its own keys: %v", kind, vhost, binds)
			}
		}
	}
}

func TestRevokedAccessGrantsNothing(t *testing.T) {
	a := Revoked("alice")
	if a.Connects || a.Is(Management) || a.AllowsPublish("x") || a.Sees("x") || a.SeesConnectionsOf("alice") ||
		a.HasVhost(fsm.VhostInfo{Number: 1}) {
		t.Errorf("got a right in %+v", a)
	}
}

func BenchmarkAllowsPublish(b *testing.B) {
	a := accessOf(b, "alice", &oneUser{permission: fsm.PermissionInfo{Write: `^(?!amq\.).*`}})
	for b.Loop() {
		a.AllowsPublish("orders")
	}
}
