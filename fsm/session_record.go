package fsm

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// SessionRecord marks a session that outlives a leadership. A recorded session keeps its exclusive
// queues and uploads across a LeaderResumed. ClientGone removes one record; LeaderStarted and a
// restore remove all.
type SessionRecord struct {
	Session Session
	Holder  string // Raft server ID of the member that accepted the connection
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
	records := slices.Collect(maps.Values(m.state.records))
	m.mu.RUnlock()
	slices.SortFunc(records, func(a, b SessionRecord) int { return compareSessions(a.Session, b.Session) })
	return records
}

func (s *state) isRecorded(id Session) bool {
	_, ok := s.records[id]
	return ok
}

// putRecord adds or replaces a record.
func (s *state) putRecord(r SessionRecord) {
	s.deleteRecord(r.Session)
	s.records[r.Session] = r
	s.sum += r.digest()
}

// deleteRecord removes a session's record, if it has one, without updating s.drop.
func (s *state) deleteRecord(id Session) {
	if r, ok := s.records[id]; ok {
		delete(s.records, id)
		s.sum -= r.digest()
		s.releaseMQTTSession(id)
	}
}

// deleteAllRecords removes every record, which exposes the sessions' queues to DropExclusive.
func (s *state) deleteAllRecords() {
	if len(s.records) == 0 {
		return
	}
	for id := range s.records {
		s.deleteRecord(id)
	}
	s.drop.reindexExclusive()
}

func (s *state) applyOpenSession(c *OpenSession) {
	if s.isRecorded(c.Session) {
		return
	}
	s.putRecord(SessionRecord{Session: c.Session, Holder: strings.Clone(c.Holder)})
	for _, q := range s.drop.owned[c.Session] {
		s.drop.removeExclusive(q)
	}
}

func (s *state) applyMarkLate(c *MarkLate) {
	for id, r := range s.records {
		if r.Holder == c.Holder && r.Late != c.Late {
			s.sum -= r.digest()
			r.Late = c.Late
			s.records[id] = r
			s.sum += r.digest()
		}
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
