package fsm

import "strings"

// contentCopies maps each content to its copy, so that queues that shared a content also share the
// copy. A nil map disables sharing.
type contents map[*content]*content

// newContentCopies returns an empty map if contents stay in memory and several queues have
// unwritten messages, and nil otherwise.
func sharedContents(views []queueView, keep bool) contents {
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
			return make(contents)
		}
	}
	return nil
}

// copyOf returns a copy of c that does not pin the log entry that published it.
func (cs contents) of(c *content) *content {
	if copied := cs[c]; copied != nil {
		return copied
	}
	copied := *c
	both := append(append(make([]byte, 0, len(c.properties)+len(c.body)), c.properties...), c.body...)
	n := len(c.properties)
	copied.properties, copied.body = both[:n:n], both[n:]
	copied.exchange, copied.routingKey = strings.Clone(c.exchange), strings.Clone(c.routingKey)
	if cs != nil {
		cs[c] = &copied
	}
	return &copied
}

// headCacheBytes is how much of the head of a queue stays in memory after it is written, budget
// permitting. Copying more would cost a tenth of a CPU under full load, for messages that can be
// read back from their file before a consumer reaches them.
const nearHead = 16 << 20

// install updates the queue with the locations of its newly written messages. Contents near the
// head are replaced by copies and the others are evicted, which releases their log entries either
// way.
func (j *job) install(keep bool, shared contents, hold func(uint64, func(*messages))) {
	places := j.places
	var ahead uint64 // estimated bytes before the chunk, from the average message size
	for _, c := range j.view.chunks {
		near := ahead < nearHead
		ahead += uint64(c.count) * (contentBytes + j.view.bytes/max(j.view.count, 1))
		if c.unwritten == 0 {
			continue
		}
		n := c.unwritten
		copies := make([]*content, n)
		if keep && near {
			at := 0
			for i := range c.slots {
				if c.keeps(i) && c.slots[i].file == 0 {
					copies[at] = shared.of(c.slots[i].content)
					at++
				}
			}
		}
		hold(j.view.number, func(m *messages) {
			for i, p := range places[:n] {
				m.written(p, 0, copies[i])
			}
			m.packAt(c.first())
		})
		places = places[n:]
	}
}
