package cli

import (
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

func TestCommandWithoutALoginUsesTheNodeOnItsHost(t *testing.T) {
	const here, elsewhere = "127.0.0.1:15672", "192.0.2.1:15672"
	for name, test := range map[string]struct {
		login                  credentials
		leader, follower, want string
	}{
		"on a follower's host": {credentials{}, elsewhere, here, here},
		"as guest":             {credentials{user: "guest", password: "guest"}, elsewhere, here, here},
		"as another user":      {credentials{user: "ada", password: "guest"}, elsewhere, here, ""},
		"on the leader's host": {credentials{}, here, elsewhere, here},
		"on the only host":     {credentials{}, here, "127.0.0.1:15673", ""},
		"on no node's host":    {credentials{}, elsewhere, "", ""},
	} {
		status := native.ClusterStatus{Leader: "n2",
			Members: []native.MemberStatus{{ID: "n1", HTTP: test.follower}, {ID: "n2", HTTP: test.leader}}}
		if got := test.login.ownNodeHTTP(t.Context(), status); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
