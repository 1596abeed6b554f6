package auth

import (
	"testing"
	"time"
)

func TestTicketOfGuestWorksOnlyOnItsOwnHost(t *testing.T) {
	d := NewDirectory(Settings{LoopbackUsers: []string{Guest}})
	d.Attach(new(oneUser))
	id := &Identity{Name: Guest, kind: defaultUser, number: builtInLogin, local: true}
	ticket := d.Ticket(id, "s", time.Now().Add(time.Hour))
	for peer, want := range map[string]bool{"127.0.0.1:1": true, "192.0.2.1:1": true, "192.0.2.2:1": false} {
		_, err := d.checkTicket(Login{Method: ByTicket, Secret: ticket, Session: "s", Peer: peer, Local: "192.0.2.1:15672"})
		if got := err == nil; got != want {
			t.Errorf("from %s: accepted = %t, want %t", peer, got, want)
		}
	}
}

func FuzzTicket(f *testing.F) {
	f.Add("session", "")
	f.Add("", "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA")
	f.Fuzz(func(t *testing.T, session, other string) {
		d := NewDirectory(Settings{})
		d.Attach(new(oneUser))
		id := &Identity{Name: "alice", kind: storedUser, number: 1, hash: test12}
		ticket := d.Ticket(id, session, time.Now().Add(time.Hour))
		if got := d.openTicket(ticket, session); got == nil || *got != *id {
			t.Errorf("opened %+v, want %+v", got, id)
		}
		for name, got := range map[string]*Identity{
			"an expired ticket": d.openTicket(d.Ticket(id, session, time.Now()), session),
			"another session":   d.openTicket(ticket, session+other+"x"),
			"another ticket":    d.openTicket(other, session),
		} {
			if got != nil {
				t.Errorf("%s gives %+v", name, got)
			}
		}
	})
}
