package peer

import (
	"fmt"
	"testing"
)

func TestGossipOverridesHigherBootCounter(t *testing.T) {
	b := NewAddressBook(nil)
	newer := Member{Server: "n1@1", Raft: "new:1", Boots: 5}
	older := Member{Server: "n1@1", Raft: "old:1", Boots: 4}
	b.Learn(newer)
	b.Learn(older)
	if got, _ := b.Lookup("n1@1"); got != newer {
		t.Errorf("after an older handshake: got %+v, want %+v", got, newer)
	}
	b.SetAlive([]Member{older})
	if got, _ := b.Lookup("n1@1"); got != older || !b.IsAlive("n1@1") {
		t.Errorf("after gossip: got %+v, want %+v and alive", got, older)
	}
}

func TestFullAddressBookKeepsMembersAndLiveServers(t *testing.T) {
	b := NewAddressBook(func(server string) bool { return server == "member@1" })
	b.Learn(Member{Server: "member@1"})
	b.SetAlive([]Member{{Server: "alive@1"}})
	for i := range MaxServers {
		b.Learn(Member{Server: fmt.Sprint("gone@", i)})
	}
	last := fmt.Sprint("gone@", MaxServers-1)
	for server, want := range map[string]bool{"member@1": true, "alive@1": true, "gone@0": false, last: true} {
		if _, got := b.Lookup(server); got != want {
			t.Errorf("%s: got known=%t, want %t", server, got, want)
		}
	}
}
