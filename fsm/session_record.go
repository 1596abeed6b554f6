package fsm

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/tables/clients"
)

// SessionRecord marks a session that outlives a leadership. A recorded session keeps its exclusive
// queues and uploads across a LeaderResumed. ClientGone removes one record; LeaderStarted and a
// restore remove all.
type SessionRecord struct {
	Session Session
	Holder  string // Raft server ID of the member that accepted the connection; "" after RecordClient
	Late    bool   // see MarkLate
}

func (r SessionRecord) digest() uint64 {
	h := digest.Mix(digest.Mix(digest.SeedSession, r.Session.Term), r.Session.Number)
	return digest.Bools(digest.String(h, r.Holder), r.Late)
}

func compareSessions(a, b Session) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Number, b.Number))
}

// SessionRecords returns all records, sorted by session.
func (m *Machine) SessionRecords() []SessionRecord {
	m.mu.RLock()
	records := slices.Collect(maps.Values(stateOf(m).records.byID))
	m.mu.RUnlock()
	slices.SortFunc(records, func(a, b SessionRecord) int { return compareSessions(a.Session, b.Session) })
	return records
}

// AccessVersion returns a number of this node that rises whenever the term or a user's access may have
// changed, and whether a session has a record.
func (m *Machine) AccessVersion(id Session) (version uint64, recorded bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.access, stateOf(m).records.has(id)
}

// ClientRecords returns the records that RecordClient has created, sorted by session, each as the
// command that would create it. The caller must not modify the slices in a Source.
func (m *Machine) ClientRecords() []RecordClient {
	m.mu.RLock()
	view := stateOf(m).clients.View()
	m.mu.RUnlock()
	return view.Sorted()
}

// sessionRecords is the table of recorded sessions.
type sessionRecords struct {
	byID map[Session]SessionRecord
	sum  uint64
}

func (t *sessionRecords) has(id Session) bool {
	_, ok := t.byID[id]
	return ok
}

// put adds or replaces a record.
func (t *sessionRecords) put(r SessionRecord) {
	if before, ok := t.byID[r.Session]; ok {
		t.sum -= before.digest()
	}
	t.byID[r.Session] = r
	t.sum += r.digest()
}

func (t *sessionRecords) remove(id Session) bool {
	r, ok := t.byID[id]
	if ok {
		delete(t.byID, id)
		t.sum -= r.digest()
	}
	return ok
}

func (t *sessionRecords) markLate(c *MarkLate) {
	for _, r := range t.byID {
		if r.Holder == c.Holder && r.Late != c.Late {
			r.Late = c.Late
			t.put(r)
		}
	}
}

// deleteRecord removes a session's record, if it has one, without updating s.drop.
func (s *state) deleteRecord(id Session) {
	if s.records.remove(id) {
		s.clients.Remove(id)
		s.releaseMQTTSession(id)
	}
}

// deleteAllRecords removes every record, which exposes the sessions' queues to DropExclusive.
func (s *state) deleteAllRecords() {
	if len(s.records.byID) == 0 {
		return
	}
	for id := range s.records.byID {
		s.deleteRecord(id)
	}
	s.drop.reindexExclusive()
}

func (s *state) applyOpenSession(c *OpenSession) {
	if s.records.has(c.Session) {
		return
	}
	s.records.put(SessionRecord{Session: c.Session, Holder: strings.Clone(c.Holder)})
	for _, q := range s.drop.owned[c.Session] {
		s.drop.removeExclusive(q)
	}
}

func (s *state) recordClient(c *RecordClient) {
	if s.clients.Has(c.Session) || len(c.Verifier) > 0 && !s.records.has(c.Session) {
		s.applyOpenSession(&OpenSession{Session: c.Session})
		s.clients.Apply(c)
	}
}

// applySteps takes ownership of list.
func (s *state) applySteps(list []Step) {
	list = slices.DeleteFunc(list, func(step Step) bool {
		return step.Count == 0 || uint64(step.Command)+uint64(step.Count) > uint64(s.entry.command)
	})
	if s.entry.steps != nil {
		list = append(s.entry.steps, list...)
	}
	s.entry.steps = list
}

type sessionsSection struct {
	Records []sessionImage // sorted by session
}

type sessionImage struct {
	Term, Number uint64
	Holder       string
	Late         bool
}

func (i sessionImage) session() Session { return Session{Term: i.Term, Number: i.Number} }

func (t *sessionRecords) view() (list []sessionImage) {
	for id, r := range t.byID {
		list = append(list, sessionImage{Term: id.Term, Number: id.Number, Holder: r.Holder, Late: r.Late})
	}
	return list
}

func (i *sessionsSection) capture(v *saver) {
	i.Records = slices.SortedFunc(slices.Values(v.records),
		func(a, b sessionImage) int { return compareSessions(a.session(), b.session()) })
}

func (i *sessionsSection) renumber(offsets) {} // keepCluster drops the records

func (i *sessionsSection) load(l *loader) error {
	for _, r := range i.Records {
		l.records.put(SessionRecord{Session: r.session(), Holder: r.Holder, Late: r.Late})
	}
	return nil
}

type clientsSection clients.Image

func (i *clientsSection) capture(v *saver) { *i = clientsSection(v.clients.Image()) }
func (i *clientsSection) renumber(offsets) {} // keepCluster drops the records

func (i *clientsSection) load(l *loader) error {
	l.clients.Load((*clients.Image)(i))
	return nil
}
