package compat

import (
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// This file writes and checks the state of federation, which feature level 14 adds.

// writeFederation leaves an upstream that has the name of a shovel, and whose vhost was deleted.
func writeFederation(s *session) {
	former := "upstream-" + s.vhost
	s.request("PUT", "vhosts/"+former, "")
	s.request("PUT", "parameters/federation-upstream/"+s.vhost+"/tied", `{"value": {"uri": "amqp:///`+former+`"}}`)
	s.request("PUT", "parameters/federation-upstream-set/"+s.vhost+"/set", `{"value": [{"upstream": "tied"}]}`)
	s.request("DELETE", "vhosts/"+former, "")
	s.exchange("hops", "x-federation-upstream", table{"x-max-hops": 2, "x-downstream-name": "b", "x-downstream-vhost": "/"})
	s.bind("hops", "hops", "", nil)
	publishHops(s)
}

func publishHops(s *session) {
	a, b := table{"cluster-name": "a", "vhost": "/"}, table{"cluster-name": "b", "vhost": "/"}
	s.publish("hops", "", message("near", table{"x-received-from": []any{a}}))
	s.publish("hops", "", message("far", table{"x-received-from": []any{a, a}}))
	s.publish("hops", "", message("returning", table{"x-received-from": []any{b}}))
}

func checkFederation(m *fsm.Machine, s *session) {
	v, _ := m.Vhost(s.vhost)
	got, _ := m.Upstream(v.Number, "tied")
	set, _ := m.Parameter(v.Number, "federation-upstream-set", "set")
	if got.Setter != "guest" || !slices.Equal(got.DeletedVhosts, []string{"upstream-" + s.vhost}) || set != `[{"upstream":"tied"}]` {
		s.t.Errorf("%s has the upstream %+v and the set %s", s.vhost, got, set)
	}
	publishHops(s)
	s.expectIDs("hops", "near near")
}
