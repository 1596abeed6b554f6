package compat

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the records of shovels that feature level 9 adds.

const levelShovelTies = 9

// writeShovelTies leaves a shovel whose source's vhost and user were deleted. It declares nothing.
func writeShovelTies(s *session) {
	former := "former-" + s.vhost
	s.request("PUT", "vhosts/"+former, "")
	s.request("PUT", "users/"+former, `{"tags": ""}`)
	s.request("PUT", "parameters/shovel/"+s.vhost+"/tied", fmt.Sprintf(`{"value": {"reconnect-delay": 0,
		"src-uri": "amqp://%[1]s@/%[1]s", "src-queue": "in", "dest-uri": "amqp:///%[2]s"}}`, former, s.vhost))
	s.request("DELETE", "users/"+former, "")
	s.request("DELETE", "vhosts/"+former, "")
}

func checkShovelTies(m *fsm.Machine, s *session) {
	v, _ := m.Vhost(s.vhost)
	got, _ := m.Shovel(v.Number, "tied")
	former := []string{"former-" + s.vhost}
	if got.SetterKind != fsm.SetByUser || got.Setter != "guest" || got.SetterDeleted ||
		!slices.Equal(got.DeletedVhosts, former) || !slices.Equal(got.DeletedUsers, former) {
		s.t.Errorf("%s has the shovel %+v", s.vhost, got)
	}
}
