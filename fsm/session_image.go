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

func (t *sessionRecords) view() (i sectionV7) {
	for id, r := range t.byID {
		i.Records = append(i.Records, sessionImage{Term: id.Term, Number: id.Number, Holder: r.Holder, Late: r.Late})
	}
	return i
}

func (t *sessionRecords) load(i *sectionV7) {
	for _, r := range i.Records {
		t.put(SessionRecord{Session: r.session(), Holder: r.Holder, Late: r.Late})
	}
}
