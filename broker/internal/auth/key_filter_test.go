package auth

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/fsm"
)

func TestKeyFilterAgreesWithAccess(t *testing.T) {
	id := &Identity{Name: "a.b", kind: storedUser}
	for _, pattern := range []string{MatchAll, "", `^{username}\.`, `^(?!secret)`, "("} {
		a := accessOf(t, id.Name, &oneUser{topics: []fsm.TopicPermissionInfo{{Exchange: "t", Write: pattern, Read: "r"}}})
		allows := id.KeyFilter("/", "t", a.KeyPattern("t"))
		for _, key := range []string{"", "a.b.1", "axb.1", "secret", "r"} {
			if got, want := allows(key), a.AllowsTopic(Write, "t", key); got != want {
				t.Errorf("pattern %q, key %q: got %v, want %v", pattern, key, got, want)
			}
		}
	}
}

func TestKeyFilterOfToken(t *testing.T) {
	issuer := oauthtest.New(t)
	v, err := oauth.New(oauth.Config{Issuer: issuer.URL, Audience: oauthtest.Audience})
	if err != nil {
		t.Fatal(err)
	}
	token, err := v.Verify(t.Context(), issuer.Token("bob", "write:shop/t/orders.*", "read:*/*/*"))
	if err != nil {
		t.Fatal(err)
	}
	id := &Identity{Name: "bob", kind: tokenUser, token: token}
	if allows := id.KeyFilter("shop", "t", ""); !allows("orders.1") || allows("refunds.1") {
		t.Error("want only the keys orders.* to be allowed on t")
	}
	if id.KeyFilter("shop", "other", "")("orders.1") {
		t.Error("a key is allowed on an exchange that the token does not name")
	}
}
