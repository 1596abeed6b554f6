package fsm

import "strings"

// contentCopies maps each content to its copy, so that queues that shared a content also share the
// copy. A nil map disables sharing.
type contentCopies map[*Content]*Content

// newContentCopies returns an empty map if contents stay in memory and several queues have
// unwritten messages, and nil otherwise.
func newContentCopies(views []QueueView, keep bool) contentCopies {
	if !keep {
		return nil
	}
	writing := 0
	for i := range views {
		for _, c := range views[i].chunks {
			if c.unwritten > 0 {
				writing++
				break
			}
		}
		if writing > 1 {
			return make(contentCopies)
		}
	}
	return nil
}

// copyOf returns a copy of c that does not pin the log entry that published it.
func (cs contentCopies) copyOf(c *Content) *Content {
	if copied := cs[c]; copied != nil {
		return copied
	}
	copied := *c
	both := append(append(make([]byte, 0, len(c.Properties)+len(c.Body)), c.Properties...), c.Body...)
	n := len(c.Properties)
	copied.Properties, copied.Body = both[:n:n], both[n:]
	copied.Exchange, copied.RoutingKey = strings.Clone(c.Exchange), strings.Clone(c.RoutingKey)
	if cs != nil {
		cs[c] = &copied
	}
	return &copied
}

// headCacheBytes is how much of the head of a queue stays in memory after it is written, budget
// permitting. Copying more would cost a tenth of a CPU under full load, for messages that can be
// read back from their file before a consumer reaches them.
const headCacheBytes = 16 << 20

// install updates the queue with the locations of its newly written messages. Contents near the
// head are replaced by copies and the others are evicted, which releases their log entries either
// way.
func (j *writeJob) install(keep bool, shared contentCopies, withQueue func(uint64, func(*Queue))) {
	locations := j.locations
	var ahead uint64 // estimated bytes before the chunk, from the average message size
	for _, c := range j.view.chunks {
		near := ahead < headCacheBytes
		ahead += uint64(c.count) * (contentBytes + j.view.bytes/max(j.view.count, 1))
		if c.unwritten == 0 {
			continue
		}
		n := c.unwritten
		copies := make([]*Content, n)
		if keep && near {
			at := 0
			for i := range c.slots {
				if c.contains(i) && c.slots[i].file == 0 {
					copies[at] = shared.copyOf(c.slots[i].content)
					at++
				}
			}
		}
		withQueue(j.view.number, func(m *Queue) {
			for i, p := range locations[:n] {
				m.setLocation(p, 0, copies[i])
			}
			m.packAt(c.first())
		})
		locations = locations[n:]
	}
}
