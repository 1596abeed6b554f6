package fsm

// sectionV7 is the state that image version 7 adds. The encoded fields of the structs in this file
// must never change: see image_versions.go.
type sectionV7 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Records []sessionImage // sorted by session when encoded
}

type sessionImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Term, Number uint64
	Holder       string
	Late         bool
}

func (i sessionImage) session() Session { return Session{Term: i.Term, Number: i.Number} }

// sectionV7 captures the section. The result shares only immutable data with the state.
func (s *state) sectionV7() (i sectionV7) {
	for id, r := range s.records {
		i.Records = append(i.Records, sessionImage{Term: id.Term, Number: id.Number, Holder: r.Holder, Late: r.Late})
	}
	return i
}

// restoreSectionV7 adds the section to a state that has no queues yet.
func (s *state) restoreSectionV7(i *sectionV7) {
	for _, r := range i.Records {
		s.putRecord(SessionRecord{Session: r.session(), Holder: r.Holder, Late: r.Late})
	}
}
