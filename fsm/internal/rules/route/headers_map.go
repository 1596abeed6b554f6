package route

// conditionMap is a map from conditions that also knows their names, so that a search takes time
// proportional to the number of its names or of the searched conditions, whichever is less. The zero
// value is empty.
type conditionMap[V any] struct {
	values map[condition]V
	names  map[condition]nameUse
	added  int // number of names ever added
}

// nameUse describes the keys of a conditionMap that have one name.
type nameUse struct {
	keys  int
	order int  // conditionMap.added when the name was added
	alone bool // one of the keys is the name itself
}

func (m *conditionMap[V]) put(key condition, value V) {
	if m.values == nil {
		m.values, m.names = map[condition]V{}, map[condition]nameUse{}
	}
	before := len(m.values)
	m.values[key] = value
	if len(m.values) == before {
		return
	}
	use := m.names[key.name()]
	use.keys++
	if use.keys == 1 {
		m.added++
		use.order = m.added
	}
	use.alone = use.alone || key == key.name()
	m.names[key.name()] = use
}

// remove deletes a key, which must be present.
func (m *conditionMap[V]) remove(key condition) {
	delete(m.values, key)
	use := m.names[key.name()]
	use.keys--
	switch {
	case len(m.values) == 0:
		*m = conditionMap[V]{} // Go's maps do not shrink
	case use.keys == 0:
		delete(m.names, key.name())
	default:
		use.alone = use.alone && key != key.name()
		m.names[key.name()] = use
	}
}

// probeRatio is how many map lookups cost about as much as one step of iterating over a map and
// searching a list.
const probeRatio = 4

// lookups returns the number of names that a search for list examines.
func (m *conditionMap[V]) lookups(list conditions) int {
	if len(list) <= probeRatio*len(m.names) {
		return len(list)
	}
	return len(m.names)
}

// shared calls yield, in no particular order, for each condition in list whose name m has. The names
// in list must be distinct.
func (m *conditionMap[V]) shared(list conditions, yield func(condition, nameUse)) {
	if m.lookups(list) == len(list) {
		for _, c := range list {
			if use, ok := m.names[c.name()]; ok {
				yield(c, use)
			}
		}
	} else if len(m.names) > 0 {
		for name, use := range m.names {
			if c := list.find(name); c != "" {
				yield(c, use)
			}
		}
	}
}

// oldest returns the condition in list whose name m has had the longest, or "" if it has none.
func (m *conditionMap[V]) oldest(list conditions) (oldest condition) {
	order := m.added + 1
	m.shared(list, func(c condition, use nameUse) {
		if use.order < order {
			oldest, order = c, use.order
		}
	})
	return oldest
}

// satisfied calls yield, in no particular order, for the value of each key that the headers meet.
func (m *conditionMap[V]) satisfied(headers conditions, yield func(V)) {
	m.shared(headers, func(header condition, use nameUse) {
		if value, ok := m.values[header]; ok {
			yield(value)
		}
		if use.alone {
			yield(m.values[header.name()])
		}
	})
}
