package producer

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
)

// Image is a producer as encoded in a snapshot. Its fields must never change.
type Image struct {
	ID       string
	Highest  uint64
	Used     int64
	Stamp    uint64
	Outcomes []uint64 // three numbers per range of sequences: first, last, queues reached
}

// Valid reports whether the outcomes are ascending, disjoint ranges that end at or below Highest.
func (i *Image) Valid() bool {
	valid := len(i.Outcomes)%3 == 0
	for at := 0; valid && at < len(i.Outcomes); at += 3 {
		from, to := i.Outcomes[at], i.Outcomes[at+1]
		valid = from <= to && to <= i.Highest && (at == 0 || i.Outcomes[at-2] < from)
	}
	return valid
}

// View is the contents of a Table at one time. It can be read without a lock.
type View struct{ rows cowlist.View[stored] }

// View captures the table. It counts as a write.
func (t *Table) View() View { return View{t.rows.View()} }

// Images returns the producers, least recently used first, and the vhost of each.
func (v View) Images() (images []Image, vhosts []uint64) {
	rows := slices.AppendSeq(make([]*stored, 0, v.rows.Len()), v.rows.All)
	slices.SortFunc(rows, func(a, b *stored) int { return cmp.Compare(a.stamp, b.stamp) })
	images, vhosts = make([]Image, 0, len(rows)), make([]uint64, 0, len(rows))
	for _, p := range rows {
		encoded := Image{ID: p.id, Highest: p.highest, Used: p.used, Stamp: p.stamp,
			Outcomes: make([]uint64, 0, 3*len(p.outcomes))}
		for _, o := range p.outcomes {
			encoded.Outcomes = append(encoded.Outcomes, o.from, o.to, uint64(o.routed))
		}
		images, vhosts = append(images, encoded), append(vhosts, p.vhost)
	}
	return images, vhosts
}

// Load adds a producer as the most recently used one.
func (t *Table) Load(vhost uint64, i Image) {
	p := &Producer{stored: &stored{vhost: vhost, id: i.ID, highest: i.Highest, used: i.Used, stamp: i.Stamp}}
	for o := i.Outcomes; len(o) >= 3; o = o[3:] {
		p.outcomes = append(p.outcomes, outcome{from: o[0], to: o[1], routed: uint32(o[2])})
	}
	t.insert(p)
}
