package auth

import (
	"testing"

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
