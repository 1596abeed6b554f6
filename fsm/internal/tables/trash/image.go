package trash

import (
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// Limits that let an entry's ID and the index of a part share a number.
const (
	MaxID    = 1<<38 - 1
	MaxParts = 1 << 24
)

// MaxTime is the highest Table.Time.
const MaxTime = table.MaxExpiration

// Image is the table in a snapshot. A manifest lists the messages as live ones of their queues.
type Image struct {
	LastID  uint64
	Times   []TimeImage // ascending by vhost
	Entries []EntryImage
	Emptied []HeaderImage
}

// TimeImage is the Time of a vhost that does not have the default.
type TimeImage struct {
	Vhost uint64
	Time  int64
}

// HeaderImage is a Header in a snapshot.
type HeaderImage struct {
	ID, Vhost, Queue   uint64
	Name               string
	Arguments          []byte
	Reason             removal.Reason
	Started, Changed   int64
	Received, Restored uint64
}

// EntryImage is an Entry in a snapshot.
type EntryImage struct {
	Header HeaderImage
	Parts  []PartImage
	Bytes  uint64 // of the bodies; only for the summary of a backup
}

// PartImage is a Part in a snapshot.
type PartImage struct {
	Queue     uint64
	Scheduled bool
	Last      uint64
	Messages  msgstore.BatchImage
}

func (h *Header) image() HeaderImage {
	return HeaderImage{h.ID, h.Vhost, h.Queue, h.Name, h.Arguments, h.Reason, h.Started, h.Changed, h.Received, h.Restored}
}

func (i *HeaderImage) header() Header {
	return Header{i.ID, Origin{i.Vhost, i.Queue, i.Name, i.Arguments, i.Reason}, i.Started, i.Changed, i.Received, i.Restored}
}

// Image returns a copy of the table, which takes 40 bytes for up to 256 messages.
func (t *Table) Image() Image {
	i := Image{LastID: t.lastID}
	for _, vhost := range slices.Sorted(maps.Keys(t.times)) {
		i.Times = append(i.Times, TimeImage{vhost, t.times[vhost]})
	}
	for _, e := range t.entries {
		entry := EntryImage{Header: e.image(), Bytes: e.Sizes.Bodies}
		for _, p := range e.Parts {
			entry.Parts = append(entry.Parts, PartImage{p.Queue, p.Scheduled, p.Last, p.Messages.Image()})
		}
		i.Entries = append(i.Entries, entry)
	}
	for _, e := range t.emptied {
		i.Emptied = append(i.Emptied, e.image())
	}
	return i
}

// Load fills an empty table, and trashes the messages in their queues. It passes over missing messages,
// which the state hash reveals.
func (t *Table) Load(i *Image, queues map[uint64]*msgstore.Queue) error {
	t.lastID, t.closedID = i.LastID, i.LastID
	for _, x := range i.Times {
		t.SetTime(x.Vhost, x.Time)
	}
	for _, x := range i.Entries {
		e := &Entry{Header: x.Header.header()}
		if !e.Reason.Restorable(feature.Max) {
			return imagecheck.Missing("trash entry", e.ID, "restorable reason", uint64(e.Reason))
		}
		t.insert(e)
		for _, y := range x.Parts {
			if queues[y.Queue] == nil {
				return imagecheck.Missing("trash entry", e.ID, "queue", y.Queue)
			}
			p := &Part{Queue: y.Queue, Scheduled: y.Scheduled, Last: y.Last}
			e.Parts = append(e.Parts, p)
			t.sum += partDigest(e.ID, p, 0)
			t.change(e, p, func() { queues[p.Queue].RestoreBatch(&p.Messages, y.Messages) })
		}
	}
	for _, x := range i.Emptied {
		e := &Entry{Header: x.header()}
		t.emptied = append(t.emptied, e)
		t.sum += e.digest()
	}
	return nil
}

// Renumber adds base to the numbers of vhosts and queues. Entries keep their IDs.
func (i *Image) Renumber(base uint64) {
	for n := range i.Times {
		i.Times[n].Vhost += base
	}
	for n := range i.Entries {
		e := &i.Entries[n]
		e.Header.renumber(base)
		for k := range e.Parts {
			e.Parts[k].Queue += base
		}
	}
	for n := range i.Emptied {
		i.Emptied[n].renumber(base)
	}
}

func (i *HeaderImage) renumber(base uint64) {
	i.Vhost += base
	if i.Queue != 0 {
		i.Queue += base
	}
}

// MessagesSum returns what the messages add to Table.Sum.
func (i *Image) MessagesSum() (sum uint64) {
	for _, e := range i.Entries {
		for _, x := range e.Parts {
			_, batch := x.Messages.Totals()
			p := &Part{Queue: x.Queue, Scheduled: x.Scheduled, Last: x.Last}
			sum += partDigest(e.Header.ID, p, batch) - partDigest(e.Header.ID, p, 0)
		}
	}
	return sum
}

// Counts returns the number of trashed messages of each queue that has a part, and the total.
func (i *Image) Counts() (byQueue map[uint64]uint64, total msgstore.Sizes) {
	byQueue = map[uint64]uint64{}
	for _, e := range i.Entries {
		total.Bodies += e.Bytes
		for _, p := range e.Parts {
			n, _ := p.Messages.Totals()
			byQueue[p.Queue] += n
			total.Count += n
		}
	}
	return byQueue, total
}

// Check validates the image of a backup. vhostOf has the vhost of each vhost, exchange and queue.
func (i *Image) Check(r *imagecheck.Report, vhostOf map[uint64]uint64, clock int64) {
	isVhost := func(number uint64) bool { return number != 0 && vhostOf[number] == number }
	isValid := func(h *HeaderImage) bool {
		return h.ID > 0 && h.ID <= i.LastID && isVhost(h.Vhost) && h.Reason.Restorable(feature.Max) &&
			h.Queue <= imagecheck.MaxNumber && imagecheck.WellFormed(h.Name, h.Arguments) &&
			0 <= h.Started && h.Started <= h.Changed && h.Changed <= clock
	}
	r.Require(i.LastID <= MaxID/2 && len(i.Entries) <= 2*MaxEntries && len(i.Emptied) <= maxEmptied, "trash", "", "is too large")
	for _, x := range i.Times {
		r.Require(isVhost(x.Vhost) && x.Time >= 0 && x.Time <= MaxTime, "trash", "", "has an invalid time")
	}
	for n, e := range i.Entries {
		valid := isValid(&e.Header) && (n == 0 || i.Entries[n-1].Header.ID < e.Header.ID) && len(e.Parts) < MaxParts
		messages := uint64(0)
		for _, p := range e.Parts {
			count, _ := p.Messages.Totals()
			valid, messages = valid && vhostOf[p.Queue] == e.Header.Vhost && p.Last <= imagecheck.MaxCounter, messages+count
		}
		r.Require(valid && messages > 0, "trash entry", e.Header.Name, "is inconsistent")
	}
	for _, h := range i.Emptied {
		r.Require(isValid(&h), "trash entry", h.Name, "is inconsistent")
	}
}

// CheckMessages returns an error unless each trashed message of a verified image exists, in one entry.
func (i *Image) CheckMessages(queues map[uint64]*msgstore.Queue) error {
	batches := map[uint64][]msgstore.BatchImage{}
	for _, e := range i.Entries {
		for _, p := range e.Parts {
			batches[p.Queue] = append(batches[p.Queue], p.Messages)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(batches)) {
		if !queues[number].HasBatches(batches[number]) {
			return fmt.Errorf("the trash names messages that queue %d does not have", number)
		}
	}
	return nil
}
