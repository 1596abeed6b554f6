package fsm

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/streamname"
)

// MaxCursors is the maximum number of cursors of a stream.
const MaxCursors = 1024

// cursor is a named position in a stream.
type cursor struct {
	name    string
	number  uint64 // changes when the cursor is reset, so that earlier consumers cannot move it
	next    uint64 // every message below this sequence is acknowledged or was not wanted
	updated int64  // Unix ms
	origin  uint64 // see CopyToStream.Origins; 0 unless a copy has last moved the cursor
}

func (c cursor) digest(queue uint64) uint64 {
	h := digest.String(digest.Mix(digest.Mix(digest.SeedCursor, queue), c.number), c.name)
	if c.origin != 0 {
		h = digest.Mix(h, c.origin)
	}
	return digest.Mix(digest.Mix(h, c.next), uint64(c.updated))
}

func (c cursor) size() footprint.Size { return footprint.Cursor(c.name) }

// CheckCursorName returns the refusal that PutCursor would get for an invalid name.
func CheckCursorName(name string) Result {
	switch {
	case name == "" || len(name) > MaxNameBytes:
		return refuse(PreconditionFailed, "a cursor's name must be 1 to %d bytes long, got %d", MaxNameBytes, len(name))
	case !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return refuse(PreconditionFailed, "a cursor's name must be valid UTF-8 without control characters")
	case name == "." || name == "..": // no URL could name it
		return refuse(PreconditionFailed, "a cursor's name must not be '%s'", name)
	}
	return Result{}
}

// storeCursor adds a cursor to a stream, or replaces the one of the same name.
func (s *state) storeCursor(q *queue, c cursor) {
	if old, ok := q.stream.cursors[c.name]; ok {
		s.sum -= old.digest(q.number)
	} else {
		s.charge(q.vhost, c.size(), 1)
	}
	q.stream.cursors[c.name] = c
	s.sum += c.digest(q.number)
}

func noStream(number uint64) Result {
	return refuse(NotFound, "no stream with number %d: it was deleted", number)
}

func (s *state) applyPutCursor(c *PutCursor) Result {
	q := s.streams[c.Queue]
	if q == nil {
		return noStream(c.Queue)
	}
	if r := CheckCursorName(c.Name); r.Code != OK {
		return r
	}
	_, exists := q.stream.cursors[c.Name]
	if exists && c.IfMissing {
		return Result{}
	}
	if r := q.checkCursorLimits(c.Name); r.Code != OK {
		return r
	}
	s.storeCursor(q, cursor{name: strings.Clone(c.Name), number: s.nextNumber(), updated: s.clock,
		next: min(max(c.Next, q.firstRetained()), q.messages.NextSequence())})
	return Result{Created: !exists}
}

func (s *state) applyAdvanceCursor(c *AdvanceCursor) {
	q := s.streams[c.Queue]
	if q == nil {
		return
	}
	next := min(c.Next, q.messages.NextSequence())
	if now, ok := q.stream.cursors[c.Name]; ok && now.number == c.Number && next > now.next {
		now.next, now.updated, now.origin = next, s.clock, 0
		s.storeCursor(q, now)
	}
}

func (s *state) applyDeleteCursor(c *DeleteCursor) Result {
	q := s.streams[c.Queue]
	if q == nil {
		return noStream(c.Queue)
	}
	old, ok := q.stream.cursors[c.Name]
	if !ok {
		return refuse(NotFound, "no cursor '%s' of stream '%s' in vhost '%s'", c.Name, q.name, q.vhost.name)
	}
	s.sum -= old.digest(q.number)
	delete(q.stream.cursors, c.Name)
	s.charge(q.vhost, old.size(), -1)
	return Result{}
}

// CursorInfo describes a cursor of a stream.
type CursorInfo struct {
	Name    string
	Number  uint64 // see AdvanceCursor
	Next    uint64 // sequence at which a consumer resumes, unless retention has removed it
	Lag     uint64 // retained messages from Next on
	Missed  uint64 // messages from Next on that retention has removed
	Oldest  int64  // arrival of the first of the Lag messages in Unix ms; 0 if there is none
	Updated int64  // when the cursor last moved, in Unix ms
	Origin  uint64 // see CopyToStream.Origins; 0 unless a copy has last moved the cursor
}

func (c cursor) info(q *queue) CursorInfo {
	from := max(c.next, q.firstRetained())
	oldest, _ := q.messages.Next(from)
	return CursorInfo{Name: c.name, Number: c.number, Next: c.next, Missed: from - c.next, Updated: c.updated,
		Lag: min(q.messages.NextSequence()-from, q.messages.Len()), Oldest: q.messages.ArrivalOf(oldest),
		Origin: c.origin}
}

// Cursor looks up a cursor of a stream.
func (m *Machine) Cursor(stream uint64, name string) (CursorInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).streams[stream]; q != nil {
		if c, ok := q.stream.cursors[name]; ok {
			return c.info(q), true
		}
	}
	return CursorInfo{}, false
}

// Cursors returns the cursors of a stream, sorted by name.
func (m *Machine) Cursors(stream uint64) (list []CursorInfo) {
	m.mu.RLock()
	if q := stateOf(m).streams[stream]; q != nil {
		for _, c := range q.stream.cursors {
			list = append(list, c.info(q))
		}
	}
	m.mu.RUnlock()
	slices.SortFunc(list, func(a, b CursorInfo) int { return strings.Compare(a.Name, b.Name) })
	return list
}

type streamsSection struct {
	Trimmed uint64
	Cursors []cursorImage // sorted by number
}

type cursorImage struct {
	Queue, Number uint64
	Name          string
	Next          uint64
	Updated       int64
	origin        uint64 // encoded in sectionV30
}

func (s *state) viewCursors() (list []cursorImage) {
	for _, q := range s.streams {
		for _, c := range q.stream.cursors {
			list = append(list, cursorImage{Queue: q.number, Number: c.number, Name: c.name, Next: c.next,
				Updated: c.updated, origin: c.origin})
		}
	}
	return list
}

func (i *streamsSection) capture(v *saver) {
	i.Trimmed = v.trimmed
	i.Cursors = slices.SortedFunc(slices.Values(v.cursors), func(a, b cursorImage) int { return cmp.Compare(a.Number, b.Number) })
	for _, c := range i.Cursors {
		v.image.v30.CursorOrigins = append(v.image.v30.CursorOrigins, c.origin)
	}
}

func (i *streamsSection) renumber(by offsets) {
	for n := range i.Cursors {
		i.Cursors[n].Queue += by.object
		i.Cursors[n].Number += by.object
	}
}

func (i *streamsSection) load(l *loader) error {
	l.trimmed = i.Trimmed
	for n, c := range i.Cursors {
		q := l.streams[c.Queue]
		if q == nil {
			return imagecheck.Missing("cursor", c.Number, "stream", c.Queue)
		}
		if origins := l.image.v30.CursorOrigins; n < len(origins) {
			c.origin = origins[n]
		}
		l.storeCursor(q, cursor{name: c.Name, number: c.Number, next: c.Next, updated: c.Updated, origin: c.origin})
	}
	return nil
}

func (c *imageCheck) checkStreams(totals map[uint64]msgstore.Totals) {
	for _, q := range c.Queues {
		if fields, _ := table.Parse(q.Arguments, nil); arguments.DeclaredTypes(fields) == arguments.Stream {
			c.Require(c.v3.FeatureLevel >= LevelStreams && q.Name != "" && q.Durable && !q.AutoDelete && !q.Lingers &&
				q.Awaited == 0 && totals[q.Number].Dying == 0, "stream", q.Name, "is inconsistent")
		}
	}
	streamname.Check(c.streamNames.Rows, &c.Report)
	counts := map[uint64]int{}
	for _, x := range c.streams.Cursors {
		c.object("cursor", x.Number, c.vhostOf[x.Queue], x.Name, nil)
		c.Unique("cursor", x.Queue, x.Name)
		counts[x.Queue]++
		c.Require(CheckCursorName(x.Name).Code == OK && x.Next > 0 && x.Next-1 <= totals[x.Queue].Last &&
			counts[x.Queue] <= MaxCursors, "cursor", x.Name, "is invalid")
	}
}
