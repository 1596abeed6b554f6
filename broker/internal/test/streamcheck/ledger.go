package streamcheck

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"
)

// ledger holds what the clients have observed. It is safe for concurrent use.
type ledger struct {
	violation func(format string, args ...any)

	mu          sync.Mutex
	partitions  [partitions]partition
	connections []Connection
	sent        map[string]time.Time // by body
}

type partition struct {
	bodies    []string          // by offset
	receivers [][]*Connection   // the group's members, by offset
	confirmed map[string]uint64 // the highest ID, by publisher
	turns     []*turn
}

// entrySize returns the number of messages in a publisher's entry.
func entrySize(id uint64) int { return [...]int{1, 1, 3, 1, 2}[id%5] }

func body(publisher string, id uint64, index int) string {
	return fmt.Sprint(publisher, " ", id, " ", index)
}

func (l *ledger) confirm(partition int, publisher string, id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &l.partitions[partition]
	if p.confirmed == nil {
		p.confirmed = map[string]uint64{}
	}
	p.confirmed[publisher] = max(p.confirmed[publisher], id)
}

// receive records a delivery. member is nil outside the group.
func (l *ledger) receive(partition int, offset uint64, body string, member *Connection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &l.partitions[partition]
	for uint64(len(p.bodies)) <= offset {
		p.bodies, p.receivers = append(p.bodies, ""), append(p.receivers, nil)
	}
	if known := p.bodies[offset]; known != "" && known != body {
		l.violation("offset %d of %s held %q and %q", offset, streams[partition], known, body)
	}
	p.bodies[offset] = body
	if member != nil {
		p.receivers[offset] = append(p.receivers[offset], member)
	}
}

// ended records a connection that has ended.
func (l *ledger) ended(c Connection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connections = append(l.connections, c)
}

// confirmedMessages returns the number of a partition's messages whose entries are confirmed.
func (l *ledger) confirmedMessages(partition int) (n uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, last := range l.partitions[partition].confirmed {
		for id := range last {
			n += uint64(entrySize(id + 1))
		}
	}
	return n
}

// groupHas reports whether the group has received the last of a partition's first n messages.
func (l *ledger) groupHas(partition int, n uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.partitions[partition].receivers
	return n == 0 || uint64(len(r)) >= n && len(r[n-1]) > 0
}

// check runs after all clients have ended.
func (l *ledger) check() (c Counts) {
	for i := range l.partitions {
		p := &l.partitions[i]
		if err := p.checkEntries(); err != nil {
			l.violation("%s: %v", streams[i], err)
		}
		repeated, err := p.checkGroup()
		if err = errors.Join(err, l.checkTurns(p.turns)); err != nil {
			l.violation("%s: %v", streams[i], err)
		}
		c.Messages, c.Repeated = c.Messages+len(p.bodies), c.Repeated+repeated
	}
	return c
}

// checkEntries compares the stream with the entries 1, 2, 3, … of each publisher.
func (p *partition) checkEntries() error {
	stored := map[string]uint64{}
	for offset := 0; offset < len(p.bodies); {
		publisher, _, _ := strings.Cut(p.bodies[offset], " ")
		stored[publisher]++
		for index := range entrySize(stored[publisher]) {
			want := body(publisher, stored[publisher], index)
			if offset == len(p.bodies) || p.bodies[offset] != want {
				return fmt.Errorf("offset %d holds %q, want %q", offset, p.bodies[offset:min(offset+1, len(p.bodies))], want)
			}
			offset++
		}
	}
	for publisher, id := range p.confirmed {
		if stored[publisher] < id {
			return fmt.Errorf("entry %d of %s was confirmed, but its last is %d", id, publisher, stored[publisher])
		}
	}
	return nil
}

func (p *partition) checkGroup() (repeated int, err error) {
	for offset, members := range p.receivers {
		var orderly []string
		for _, m := range members {
			if !m.Forced {
				orderly = append(orderly, m.Client)
			}
		}
		switch {
		case len(members) == 0:
			return repeated, fmt.Errorf("the group has not received offset %d", offset)
		case len(orderly) > 1:
			return repeated, fmt.Errorf("offset %d went to %v, whose connections no fault has ended", offset, orderly)
		}
		repeated += len(members) - 1
	}
	return repeated, nil
}
