package gossip

import (
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

func TestUnanswered(t *testing.T) {
	const self, member, forwarded, silent = "10.0.0.1:5690", "10.0.0.2:5690", "10.0.1.2:5690", "10.0.0.3:5690"
	for _, c := range []struct {
		name, entry string
		addresses   []string
		departures  uint64
		answered    bool
	}{
		{"a member", member, []string{member}, 0, true},
		{"a silent address", silent, []string{silent}, 0, false},
		{"a name that does not resolve", "n3:5690", nil, 0, false},
		{"a member's name that does not resolve yet", "N2:5690", nil, 0, true},
		{"a name for several members", "all:5690", []string{self, member}, 0, true},
		{"a name with a silent address", "all:5690", []string{member, silent}, 0, false},
		{"another address of a member", forwarded, []string{forwarded}, 0, true},
		{"that address after a departure", forwarded, []string{forwarded}, 1, false},
		{"this host's name on loopback", "n1:5690", []string{"127.0.1.1:5690"}, 0, true},
		{"another port on loopback", "n1:5790", []string{"127.0.1.1:5790"}, 0, false},
	} {
		g := &Gossip{config: &memberlist.Config{BindPort: 5690}, server: "n1@1", address: self, sharesHost: true,
			departures: c.departures,
			alive: map[string]peer.Member{
				"n1@1#1": {Server: "n1@1", Gossip: self},
				"n2@1#1": {Server: "n2@1", Gossip: member, Raft: "n2:5680"},
			},
			answers: answers{addresses: map[string][]string{c.entry: c.addresses}, joined: map[string]time.Time{forwarded: time.Now()}}}
		if got := g.Unanswered([]string{c.entry}); (len(got) == 0) != c.answered {
			t.Errorf("%s: got %q as unanswered, want an answer: %v", c.name, got, c.answered)
		}
	}
}
