package msgstore

// Amount is a number of messages and the total size of their bodies in bytes.
type Amount struct{ Messages, Bytes uint64 }

func (a *Amount) add(s *slot, sign uint64) {
	a.Messages += sign
	a.Bytes += sign * uint64(s.body)
}

// Census counts the live messages of a queue by how they are stored.
type Census struct {
	Transient Amount // dropped when the whole cluster restarts
	Cached    Amount // the content is in memory
}

// add counts a message if sign is 1, and subtracts it if sign is ^uint64(0). It ignores a message
// that awaits dead-lettering.
func (c *Census) add(s *slot, sign uint64) {
	if s.state&slotDying != 0 {
		return
	}
	if s.state&slotTransient != 0 {
		c.Transient.add(s, sign)
	}
	if s.inMemory() {
		c.Cached.add(s, sign)
	}
}

// Census counts all live messages, in constant time.
func (q *Queue) Census() Census { return q.census }

// Measure adds the live messages within runs to all and to census. The runs must be ascending and
// disjoint. Its cost is proportional to the number of those messages.
func (q *Queue) Measure(runs []Run, all *Amount, census *Census) {
	var cache SlotCache
	for _, r := range runs {
		for at, ok := q.Next(r.From); ok && at <= r.To; at, ok = q.Next(at + 1) {
			where, position, _ := q.at(at)
			s := &cache.slots(q.chunks[where])[position]
			all.add(s, 1)
			census.add(s, 1)
		}
	}
}
