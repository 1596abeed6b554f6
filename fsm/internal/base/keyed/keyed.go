// Package keyed is a table of immutable values by vhost and name, with due times, a hash and shared
// limits. Its rules decide replicated state. The caller synchronizes access.
package keyed

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/ordered"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
)

// Usage is what rows take of each resource. The table's owner defines those after Memory.
type Usage [5]uint64

// The first indexes of a Usage.
const (
	Count = iota
	Memory
)

// Row is an entry of a Table. It is never modified.
type Row[T any] struct {
	Name  string
	Due   int64 // Unix ms; 0 for never
	Hash  uint64
	Usage Usage
	Value T
}

func (r *Row[T]) byName(x *Row[T]) int { return strings.Compare(x.Name, r.Name) }
func (r *Row[T]) byDue(x *Row[T]) int  { return cmp.Or(cmp.Compare(x.Due, r.Due), r.byName(x)) }

type totals struct {
	usage Usage
	hash  uint64
}

func (t *totals) add(more totals, sign int) {
	t.hash += uint64(sign) * more.hash
	for i, n := range more.usage {
		t.usage[i] += uint64(sign) * n
	}
}

// partition holds the rows of one vhost.
type partition[T any] struct {
	totals
	rows          map[string]*Row[T]
	byName, byDue ordered.List[Row[T]]
}

// Table holds the rows of all vhosts. The zero value is empty.
type Table[T any] struct {
	totals
	vhosts map[uint64]*partition[T]
	empty  partition[T]
}

func (t *Table[T]) of(vhost uint64) *partition[T] { return cmp.Or(t.vhosts[vhost], &t.empty) }

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table[T]) Sum() uint64 { return t.hash }

// Total returns the usage of all vhosts.
func (t *Table[T]) Total() Usage { return t.usage }

// Usage returns the usage of one vhost.
func (t *Table[T]) Usage(vhost uint64) Usage { return t.of(vhost).usage }

// Get returns a value, which must not be modified, or nil.
func (t *Table[T]) Get(vhost uint64, name string) *T {
	if r := t.of(vhost).rows[name]; r != nil {
		return &r.Value
	}
	return nil
}

// Set adds or replaces a row, regardless of limits.
func (t *Table[T]) Set(vhost uint64, r *Row[T]) {
	t.Delete(vhost, r.Name)
	if t.vhosts == nil {
		t.vhosts = map[uint64]*partition[T]{}
	}
	if t.vhosts[vhost] == nil {
		t.vhosts[vhost] = &partition[T]{rows: map[string]*Row[T]{}}
	}
	p := t.vhosts[vhost]
	p.rows[r.Name] = r
	p.byName.Insert(r, r.byName)
	if r.Due != 0 {
		p.byDue.Insert(r, r.byDue)
	}
	p.add(totals{r.Usage, r.Hash}, 1)
	t.add(totals{r.Usage, r.Hash}, 1)
}

// Delete removes a row, if it exists.
func (t *Table[T]) Delete(vhost uint64, name string) {
	p := t.of(vhost)
	if r := p.rows[name]; r != nil {
		delete(p.rows, name)
		p.byName.Remove(r, r.byName)
		p.byDue.Remove(r, r.byDue)
		p.add(totals{r.Usage, r.Hash}, -1)
		t.add(totals{r.Usage, r.Hash}, -1)
	}
}

// DeleteVhost removes the rows of a vhost in constant time.
func (t *Table[T]) DeleteVhost(vhost uint64) {
	t.add(t.of(vhost).totals, -1)
	delete(t.vhosts, vhost)
}

// Growth returns by how much Set would raise each usage.
func (t *Table[T]) Growth(vhost uint64, r *Row[T]) Usage {
	growth := r.Usage
	if old := t.of(vhost).rows[r.Name]; old != nil {
		for i, n := range old.Usage {
			growth[i] -= min(n, growth[i])
		}
	}
	return growth
}

// Limit bounds one resource in the cluster.
type Limit struct {
	Index int    // in a Usage
	Max   uint64 // the base value
	Unit  string // a plural
}

const (
	// Beside other vhosts, one may use the last 1/reserveShare of a limit only while it holds no more
	// than then remains.
	reserveShare = 8
	// A vhost always gets 1/minimumShare, even if the limit was reached before it was created.
	minimumShare = 1000
)

// Check returns an error if a vhost may not grow. alone says that the cluster has no other vhost.
func (t *Table[T]) Check(vhost uint64, growth Usage, limits []Limit, factor scale.Factor, alone bool) error {
	for _, l := range limits {
		l.Max = factor.Apply(l.Max)
		n, held := growth[l.Index], t.Usage(vhost)[l.Index]
		reserve := min(l.Max/reserveShare, held)
		if alone {
			reserve = 0
		}
		if n > 0 && held+n > l.Max/minimumShare && t.usage[l.Index]+n+reserve > l.Max {
			return fmt.Errorf("the vhost holds %d of the cluster's %d %s, and the rest is in use or reserved for others",
				held, l.Max, l.Unit)
		}
	}
	return nil
}

// NextDue returns the earliest due time in a vhost, or 0.
func (t *Table[T]) NextDue(vhost uint64) int64 {
	if r := t.of(vhost).byDue.First(); r != nil {
		return r.Due
	}
	return 0
}

// Due yields up to limit rows that are due at now, the earliest first.
func (t *Table[T]) Due(vhost uint64, now int64, limit int) iter.Seq[*Row[T]] {
	return t.of(vhost).byDue.View(func(x *Row[T]) int { return max(cmp.Compare(x.Due, now), 0) }).Range(0, limit)
}

// WithPrefix returns the rows of a vhost whose names start with prefix, by name.
func (t *Table[T]) WithPrefix(vhost uint64, prefix string) ordered.View[Row[T]] {
	return t.of(vhost).byName.View(func(x *Row[T]) int { return strings.Compare(x.Name[:min(len(x.Name), len(prefix))], prefix) })
}

// View is a Table at one point in time. Any goroutine may read it without a lock.
type View[T any] []ordered.View[Row[T]]

// View captures the table without visiting its rows.
func (t *Table[T]) View() (v View[T]) {
	for _, vhost := range slices.Sorted(maps.Keys(t.vhosts)) {
		v = append(v, t.vhosts[vhost].byName.View())
	}
	return v
}

// Values returns the values by vhost and name.
func (v View[T]) Values() (list []T) {
	for _, rows := range v {
		list = slices.Grow(list, rows.Len())
		for r := range rows.Range(0, rows.Len()) {
			list = append(list, r.Value)
		}
	}
	return list
}
