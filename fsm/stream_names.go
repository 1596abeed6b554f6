package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/streamname"
)

// MaxStreamNames is the maximum number of a stream's named publishers, and of its stored offsets.
const MaxStreamNames = streamname.Max

var streamNameKinds = [...]string{PublisherName: "publisher", OffsetName: "offset"}

func streamNameSize(name string) footprint.Size { return footprint.StreamNames(1, len(name)) }

// checkStreamName refuses a name that does not exist yet, and is too long or would exceed a limit.
func (s *state) checkStreamName(q *queue, kind StreamNameKind, name string) Result {
	switch what := streamNameKinds[kind]; {
	case s.streamNames.Get(q.number, kind, name) != nil:
		return Result{}
	case len(name) > MaxNameBytes:
		return refuse(PreconditionFailed, "a name of %d bytes is longer than %d", len(name), MaxNameBytes)
	case s.streamNames.Count(q.number, kind) >= MaxStreamNames:
		return refuse(PreconditionFailed, "cannot record %s '%s': stream '%s' in vhost '%s' has reached the limit of %d %ss; "+
			"delete unused ones", what, name, q.name, q.vhost.name, MaxStreamNames, what)
	default:
		return q.vhost.checkTopologyBytes("record "+what, name, streamNameSize(name).Bytes())
	}
}

func (s *state) putStreamName(q *queue, r streamname.Row) {
	if s.streamNames.Put(r) {
		s.charge(q.vhost, streamNameSize(r.Name), 1)
	}
}

func (s *state) applyStoreOffset(c *StoreOffset) Result {
	q := s.streams[c.Queue]
	if q == nil {
		return noStream(c.Queue)
	}
	r := s.checkStreamName(q, OffsetName, c.Name)
	if r.Code == OK {
		s.putStreamName(q, streamname.Row{Stream: q.number, Kind: OffsetName, Name: c.Name, Value: c.Offset, Updated: s.clock})
	}
	return r
}

func (s *state) applyDeleteStreamName(c *DeleteStreamName) Result {
	q := s.streams[c.Queue]
	if q == nil {
		return noStream(c.Queue)
	}
	if s.streamNames.Get(q.number, c.Kind, c.Name) == nil {
		return refuse(NotFound, "no %s '%s' of stream '%s' in vhost '%s'", streamNameKinds[c.Kind], c.Name, q.name, q.vhost.name)
	}
	s.streamNames.Delete(q.number, c.Kind, c.Name)
	s.charge(q.vhost, streamNameSize(c.Name), -1)
	return Result{}
}

// streamNameGrowth implements Machine.Growth for a command that records a name.
func (s *state) streamNameGrowth(stream uint64, kind StreamNameKind, name string) uint64 {
	if s.streams[stream] == nil || s.streamNames.Get(stream, kind, name) != nil {
		return 0
	}
	return streamNameSize(name).Memory()
}

// StreamName describes a publisher's last ID or a stored offset.
type StreamName struct {
	Name    string
	Value   uint64
	Updated int64 // Unix ms
}

// StreamName looks up a name of a stream.
func (m *Machine) StreamName(stream uint64, kind StreamNameKind, name string) (StreamName, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r := stateOf(m).streamNames.Get(stream, kind, name); r != nil {
		return StreamName{r.Name, r.Value, r.Updated}, true
	}
	return StreamName{}, false
}

// StreamNames returns a stream's names of one kind, sorted.
func (m *Machine) StreamNames(stream uint64, kind StreamNameKind) (list []StreamName) {
	m.mu.RLock()
	view := stateOf(m).streamNames.ViewOf(stream, kind)
	m.mu.RUnlock()
	for _, r := range view.Values() {
		list = append(list, StreamName{r.Name, r.Value, r.Updated})
	}
	return list
}

type streamNamesSection struct {
	Rows []streamname.Row // by kind, stream and name
}

func (i *streamNamesSection) capture(v *saver) { i.Rows = v.streamNames.Values() }

func (i *streamNamesSection) renumber(by offsets) {
	for n := range i.Rows {
		i.Rows[n].Stream += by.object
	}
}

func (i *streamNamesSection) load(l *loader) error {
	for n, r := range i.Rows {
		q := l.streams[r.Stream]
		if q == nil || r.Kind > OffsetName {
			return imagecheck.Missing("publisher or offset", uint64(n), "stream", r.Stream)
		}
		l.putStreamName(q, r)
	}
	return nil
}
