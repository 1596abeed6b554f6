package fsm

import (
	"cmp"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
)

// TrashSource is the kind of object that the messages of an entry have left.
type TrashSource string

// The values of TrashSource.
const (
	TrashFromQueue    TrashSource = "queue" // or stream
	TrashFromExchange TrashSource = "exchange"
	TrashFromSession  TrashSource = "session" // of MQTT
)

// TrashEntry describes the restorable messages of one purge or deletion, or those that have left one source
// for one reason within an hour. Times are in Unix ms.
type TrashEntry struct {
	ID                     uint64
	Source                 TrashSource
	Vhost, Name            string // Name is that of the queue or exchange, or the session's client ID
	Arguments              []byte // of the queue
	Reason                 string // one of DiscardReasons
	Messages, Bytes        uint64 // that the entry has; Bytes counts their bodies
	Scheduled              uint64 // the part of Messages that has due times
	Received, Restored     uint64 // messages so far
	Started, Changed, Ends int64
	Parts                  []TrashPart // only from Machine.TrashEntry
}

// TrashPart holds some messages of an entry. ReadKept, SkipKept, Move and DeleteCorrupt accept its
// number like that of a queue. An entry keeps its parts, in the order in which to restore them.
type TrashPart struct {
	Number uint64
	Last   uint64 // no message has a higher sequence
}

func sourceOf(o *trash.Origin) TrashSource {
	switch {
	case o.Queue != 0:
		return TrashFromQueue
	case o.Reason == removal.SessionExpired || o.Reason == removal.SessionDeleted:
		return TrashFromSession
	}
	return TrashFromExchange
}

func (s *state) describeTrash(e *trash.Entry) TrashEntry {
	real := func(at int64) int64 { return at + s.realTime.Offset(at) }
	d := TrashEntry{ID: e.ID, Source: sourceOf(&e.Origin), Vhost: s.vhosts[e.Vhost].name, Name: e.Name, Arguments: e.Arguments,
		Reason: e.Reason.String(), Messages: e.Sizes.Count, Bytes: e.Sizes.Bodies, Received: e.Received, Restored: e.Restored,
		Started: real(e.Started), Changed: real(e.Changed), Ends: real(s.trash.End(e))}
	for _, p := range e.Parts {
		if p.Scheduled {
			d.Scheduled += p.Messages.Sizes().Count
		}
	}
	return d
}

// Trash lists the entries of all vhosts, newest first.
func (m *Machine) Trash() (list []TrashEntry) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, e := range slices.Backward(stateOf(m).trash.Entries()) {
		list = append(list, stateOf(m).describeTrash(e))
	}
	return list
}

// TrashEntry looks up an entry of a vhost. It also finds the last 100 entries that were emptied message
// by message, as by a restore.
func (m *Machine) TrashEntry(vhost, id uint64) (d TrashEntry, found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	e := cmp.Or(s.trash.Find(id), s.trash.FindEmptied(id))
	if e == nil || e.Vhost != vhost {
		return d, false
	}
	d = s.describeTrash(e)
	for i, p := range e.Parts {
		d.Parts = append(d.Parts, TrashPart{Number: trashPartNumber(e, i), Last: p.Last})
	}
	return d, true
}

// TrashTime returns what PutTrashTime has set for a vhost, or DefaultTrashTime.
func (m *Machine) TrashTime(vhost uint64) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return uint64(stateOf(m).trash.Time(vhost))
}

// TrashDeletions counts deleted entries and their messages.
type TrashDeletions struct{ Entries, Messages uint64 }

func (d *TrashDeletions) add(entries int, messages uint64) {
	d.Entries += uint64(entries)
	d.Messages += messages
}

// TrashTotals describes the trash of the cluster.
type TrashTotals struct {
	Entries         int
	Messages, Bytes uint64 // Bytes counts their bodies
	StoredBytes     uint64
	ByReason        []uint64 // messages, for the first values of DiscardReasons
	// Deleted is indexed by TrashCause, and counts since this node loaded its state.
	Deleted [TrashForCount + 1]TrashDeletions
}

// TrashTotals takes constant time.
func (m *Machine) TrashTotals() TrashTotals {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	sizes := s.trash.Sizes()
	return TrashTotals{len(s.trash.Entries()), sizes.Count, sizes.Bodies, sizes.Stored, s.trash.ByReason(), s.trashDeletions}
}

// TrashBounds is what the trash may use, in bytes.
type TrashBounds struct {
	Stored, Memory uint64 // of all entries
	EntryMemory    uint64 // of each one
}

// TrashExcess returns the commands that delete the entries which have ended at a time on the cluster
// clock, and then those that exceed the bounds.
func (m *Machine) TrashExcess(now int64, bounds TrashBounds) (commands []DeleteTrash) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	t := &stateOf(m).trash
	var of [TrashForMemory + 1][]*trash.Entry
	var rest []*trash.Entry
	for _, e := range t.Entries() {
		if t.End(e) <= now {
			of[TrashEnded] = append(of[TrashEnded], e)
		} else {
			rest = append(rest, e)
		}
	}
	stored := func(e *trash.Entry) uint64 { return e.Sizes.Stored }
	used := func(e *trash.Entry) uint64 { return e.Memory(m.root == nil) }
	// An entry that alone exceeds the memory must not displace others from the disk.
	rest = slices.DeleteFunc(rest, func(e *trash.Entry) bool {
		exceeds := stored(e) <= bounds.Stored && used(e) > min(bounds.Memory, bounds.EntryMemory)
		if exceeds {
			of[TrashForMemory] = append(of[TrashForMemory], e)
		}
		return exceeds
	})
	of[TrashForDisk], rest = trash.Excess(rest, bounds.Stored, stored)
	forMemory, _ := trash.Excess(rest, bounds.Memory, used)
	of[TrashForMemory] = append(of[TrashForMemory], forMemory...)
	for cause, entries := range of {
		c := DeleteTrash{Cause: TrashCause(cause)}
		for _, e := range entries {
			c.Entries = append(c.Entries, e.ID)
		}
		if len(entries) > 0 {
			commands = append(commands, c)
		}
	}
	return commands
}

// readTrashed is ReadKept for a part of an entry. A scheduled message is Deferred until its due time.
func (m *Machine) readTrashed(number, from, to uint64, count, bytes int) (out []Kept, next uint64, err error) {
	var messages []Message
	scheduled := false
	err = loadListed(m, &messages, func(s *state) (queue uint64, loads []msgstore.PendingRead, _ [][]byte) {
		_, p := s.trashPart(number)
		if messages, next = nil, 0; p == nil {
			return 0, nil, nil
		}
		messages, next, loads = p.Messages.List(from, min(to, math.MaxInt64), count, max(bytes, 1))
		scheduled = p.Scheduled
		return p.Queue, loads, nil
	})
	if err != nil && !isPartial(err) {
		return nil, from, err
	}
	for _, msg := range messages {
		if msg.NotBefore = 0; scheduled {
			msg.NotBefore = msg.Expires
		}
		msg.Expires = 0 // a restore restarts the TTL
		out = append(out, Kept{Message: msg, Deferred: scheduled})
	}
	return out, next, err
}

// nextTrashedSize is NextKeptSize for a part of an entry.
func (m *Machine) nextTrashedSize(number, from uint64) int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if _, p := stateOf(m).trashPart(number); p != nil {
		if sequence, ok := p.Messages.Next(from); ok {
			return p.Messages.BodySize(sequence)
		}
	}
	return 0
}
