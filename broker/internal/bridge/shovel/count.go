package shovel

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/fsm"
)

// count is the part of a position that lets a new leader continue towards src-delete-after.
type count struct {
	Left       uint64 `json:"left"` // messages that are still to be moved
	Definition string `json:"of"`   // see digestDefinition; a changed shovel counts from the start
}

func digestDefinition(p *fsm.ParameterInfo) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(p.Value)))
}

// currentCount returns the count to store, or nil if the shovel has no limit.
func (s *positionStore) currentCount() *count {
	if s.progress == nil || s.progress.limit.Load() == nil || s.watch.State().FeatureLevel() < fsm.LevelFullTrash {
		return nil
	}
	return &count{s.progress.remaining(), digestDefinition(s.parameter)}
}

// resumeCount takes the limit from the stored position, if that belongs to the same definition.
func (s *shovel) resumeCount() {
	var p position
	if json.Unmarshal([]byte(s.watch.ShovelPosition(&s.parameter)), &p) == nil && p.Count != nil &&
		p.Count.Definition == digestDefinition(&s.parameter) {
		s.status.progress.setLimit(p.Count.Left)
	}
}

// saveCount stores the count, or removes that of an earlier definition.
func (t *transfer) saveCount() (err error) {
	q, store := t.exchangeQueue, t.stream.store
	if q != nil {
		store = &q.store
	}
	switch {
	case !store.counted && store.currentCount() == nil:
	case q != nil:
		err = q.record(t.draining, q.from)
	default:
		err = t.stream.save(t.draining)
	}
	if errors.Is(err, errStartOver) && !t.stream.isStream { // a deleted shovel still forwards what it has received
		return nil
	}
	return err
}
