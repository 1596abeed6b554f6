// Package smallmap provides a map for collections that a connection keeps, such as its channels and
// consumers. Those nearly always have one or two entries, and a Go map has space for at least
// eight.
package smallmap

import (
	"iter"
	"maps"
	"slices"
)

// maxFew is the number of entries up to which a Map is a list.
const maxFew = 4

// Map is a map whose zero value is empty. It is not safe for concurrent use.
type Map[K comparable, V any] struct {
	few  []entry[K, V]
	many map[K]V // replaces few once that is full
}

type entry[K comparable, V any] struct {
	key   K
	value V
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.few) + len(m.many) }

func (m *Map[K, V]) index(key K) int {
	for i := range m.few {
		if m.few[i].key == key {
			return i
		}
	}
	return -1
}

// Get returns the value of a key, or the zero value.
func (m *Map[K, V]) Get(key K) V {
	if i := m.index(key); i >= 0 {
		return m.few[i].value
	}
	return m.many[key]
}

// Set adds or replaces an entry.
func (m *Map[K, V]) Set(key K, value V) {
	switch i := m.index(key); {
	case i >= 0:
		m.few[i].value = value
	case m.many != nil:
		m.many[key] = value
	case len(m.few) < maxFew:
		m.few = append(m.few, entry[K, V]{key, value})
	default:
		m.many = map[K]V{key: value}
		for _, e := range m.few {
			m.many[e.key] = e.value
		}
		m.few = nil
	}
}

// Delete removes the entry of a key, if there is one.
func (m *Map[K, V]) Delete(key K) {
	if i := m.index(key); i >= 0 {
		m.few = slices.Delete(m.few, i, i+1)
	}
	delete(m.many, key)
}

// Values returns the values in no particular order. The loop may delete the current entry, but must
// not change m otherwise.
func (m *Map[K, V]) Values() iter.Seq[V] {
	return func(yield func(V) bool) {
		for i := len(m.few) - 1; i >= 0; i-- {
			if !yield(m.few[i].value) {
				return
			}
		}
		maps.Values(m.many)(yield)
	}
}
