package websession

import (
	"testing"
	"time"
)

func FuzzToken(f *testing.F) {
	f.Add("Basic Z3Vlc3Q6Z3Vlc3Q=", "")
	f.Add("", "AAAAAAAAAAAAAAAAAAAAAA")
	f.Add("Bearer a.b.c", "not base64!")
	f.Fuzz(func(t *testing.T, credentials, other string) {
		now := time.Unix(1_800_000_000, 0)
		key := newKey()
		token := seal(credentials, key, now.Add(time.Second))
		if got := unseal(token, key, now); got != credentials {
			t.Errorf("unsealed %q, want %q", got, credentials)
		}
		for name, got := range map[string]string{
			"an expired token":  unseal(token, key, now.Add(time.Second)),
			"another key":       unseal(token, other, now),
			"another token":     unseal(other, key, now),
			"a truncated token": unseal(token[:len(token)-4], key, now),
		} {
			if got != "" {
				t.Errorf("%s gives %q", name, got)
			}
		}
	})
}
