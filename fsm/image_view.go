package fsm

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// stateView is a point-in-time view of the state without its messages. Any goroutine may read it
// without a lock.
type stateView struct {
	globals
	tablesView
	hash       uint64
	userLimits map[string]resourceLimits
	vhosts     []vhostView // ascending by number
	queues     []queueView // ascending by number
	exchanges  cowlist.View[exchange]
	bindings   cowlist.View[binding]
	cursors    []cursorImage
	matches    []policy.MatchesImage
	restore    restoreSection
}

type vhostView struct {
	number            uint64
	name              string
	limits            resourceLimits
	settings          VhostSettings
	delayedByExchange map[string]uint64
}

// queueView is a queue at one point in time. Only the mutable fields are copied while Apply waits.
type queueView struct {
	fixed *queue // only the fields that fixedDigest covers may be read
	queueState
	arrivals    msgstore.Arrivals
	earlierTTLs msgstore.EarlierTTLs
}

// view shares the immutable objects of the state and copies the others. The caller must hold
// Machine.mu.
func (s *state) view() *stateView {
	v := s.viewWithoutQueues()
	v.queues = make([]queueView, 0, len(s.queues))
	for e := s.byNumber.Front(); e != nil; e = e.Next() {
		v.queues = append(v.queues, e.Value.(*queue).view())
	}
	return v
}

func (s *state) viewWithoutQueues() *stateView {
	v := &stateView{globals: s.globals, tablesView: s.tables.view(), hash: s.hash(),
		userLimits: maps.Clone(s.userLimits), exchanges: s.exchanges.View(), bindings: s.bindings.View(),
		cursors: s.viewCursors(), matches: s.matchesImages(), restore: s.viewRestore()}
	v.boots = slices.Clone(s.boots)
	for _, number := range slices.Sorted(maps.Keys(s.vhosts)) {
		x := s.vhosts[number]
		v.vhosts = append(v.vhosts, vhostView{number, x.name, x.limits, x.settings, maps.Clone(x.delayedByExchange)})
	}
	return v
}

func (q *queue) view() queueView {
	v := queueView{q, q.queueState, q.messages.Arrivals(), q.messages.EarlierTTLs()}
	v.mqtt = q.mqtt.Clone()
	return v
}

// capture returns the image of the view, with the sections of every version.
func (v *stateView) capture() *image {
	from := &saver{v, new(image)}
	for _, s := range from.image.list() {
		s.capture(from)
	}
	return from.image
}

func (v *stateView) pieces() [][]byte { return v.capture().pieces() }
