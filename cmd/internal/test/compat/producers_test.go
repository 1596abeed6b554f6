package compat

import "github.com/warrenmq/warren/fsm"

// checkProducerScope checks that the scenario's producer is known only in its own vhost, or in all
// if the fixture's level did not record the vhost.
func checkProducerScope(m *fsm.Machine, s *session, scoped bool) {
	for _, v := range m.Vhosts() {
		_, known := m.OutcomeIn(v.Number, []byte("producer of "+s.vhost), 1)
		if want := v.Name == s.vhost || !scoped; known != want {
			s.t.Errorf("the producer of %s is known in %s: %t, want %t", s.vhost, v.Name, known, want)
		}
	}
}
