package parameters

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
)

// Images is the part of a snapshot that holds the parameters and positions.
type Images []Image

// Image is one of them. Its encoded fields must never change.
type Image struct {
	Vhost                  uint64
	Component, Name, Value string
}

// Records is the part of an image that holds the records, sorted by vhost and name.
type Records []Record

// View returns the contents of the table. The values are in no order.
func (t *Table) View() (values Images, shovels, upstreams Records) {
	for key, value := range t.values {
		values = append(values, Image{Vhost: key.Vhost, Component: key.Component, Name: key.Name, Value: value})
	}
	for _, key := range slices.SortedFunc(maps.Keys(t.records), compareKeys) {
		if r := t.records[key]; r.Upstream {
			upstreams = append(upstreams, r)
		} else {
			shovels = append(shovels, r)
		}
	}
	return values, shovels, upstreams
}

// Load adds the contents of a snapshot whose vhosts exist.
func (t *Table) Load(values Images, shovels, upstreams Records) error {
	for n, p := range values {
		if p.Vhost != 0 && !t.hasVhost(p.Vhost) {
			return imagecheck.Missing("parameter", uint64(n), "vhost", p.Vhost)
		}
		t.set(p.key(), p.Value)
	}
	for n, r := range slices.Concat(shovels, upstreams) {
		r.Upstream = n >= len(shovels)
		if _, ok := t.values[recordKey(r)]; !ok || r.Vhost == 0 {
			return imagecheck.Missing("shovel", uint64(n), "parameter in vhost", r.Vhost)
		}
		t.setRecord(r)
	}
	return nil
}

func (i Image) key() Key { return Key{i.Vhost, i.Component, i.Name} }

// Sorted returns a copy in the order in which it is encoded.
func (list Images) Sorted() Images {
	return slices.SortedFunc(slices.Values(list), func(a, b Image) int { return compareKeys(a.key(), b.key()) })
}

// Renumber adds base to the numbers of vhosts.
func (list Images) Renumber(base uint64) {
	for n := range list {
		if list[n].Vhost != 0 {
			list[n].Vhost += base
		}
	}
}

// Renumber adds base to the numbers of vhosts.
func (list Records) Renumber(base uint64) {
	for n := range list {
		list[n].Vhost += base
	}
}
