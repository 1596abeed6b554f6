package chaos

// streamStart says where a subscription to a stream starts.
type streamStart int

const (
	atOffset streamStart = iota // "first" is offset 0
	atTail
	atCursor
)

// streamSubscription checks the deliveries to one consumer of a stream. Safe for concurrent use.
type streamSubscription struct {
	ledger *streamLedger
	reader string
	start  streamStart
	// reconnects is set if the client subscribes again by itself. It then returns to the cursor, or
	// to the new tail if it has received nothing.
	reconnects bool

	begun    bool          // there was a delivery
	next     int64         // the offset that is due; at the tail, the highest that may be the first
	floor    int64         // the ledger's committed before the consumer started
	requeued map[int64]int // requeues that await their redelivery
	applied  offsetSet     // acknowledgements that are known to be applied
}

// subscribing records a subscription before it is requested. offset matters only for atOffset.
func (l *streamLedger) subscribing(reader string, start streamStart, offset int64, reconnects bool) *streamSubscription {
	l.mu.Lock()
	defer l.mu.Unlock()
	if start != atCursor {
		l.reached[reader] = offset
	}
	return &streamSubscription{ledger: l, reader: reader, start: start, reconnects: reconnects, next: offset,
		floor: l.committed, requeued: map[int64]int{}}
}

// started records that the broker has accepted the subscription, which must therefore receive every
// later publish.
func (s *streamSubscription) started() {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	if s.start == atTail {
		s.next = int64(s.ledger.counts.Published)
	}
}

// delivered records and checks a delivery.
func (s *streamSubscription) delivered(offset int64, id string, redelivered bool) {
	l := s.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts.Delivered++
	if offset < 0 || offset >= int64(l.counts.Published) {
		l.history.Violation("stream %s gave %s the offset %d after only %d publishes", l.name, s.reader, offset, l.counts.Published)
		return
	}
	l.place(s.reader, offset, id)
	if redelivered {
		if s.requeued[offset] == 0 {
			l.history.Violation("stream %s redelivered offset %d to %s, which had not requeued it", l.name, offset, s.reader)
			return
		}
		s.requeued[offset]--
		l.counts.Requeued++
		return
	}
	if !s.begun {
		l.counts.Subscriptions++
	}
	if !s.begun || offset != s.next {
		l.history.Note("%s continues at offset %d of stream %s", s.reader, offset, l.name)
	}
	switch {
	case s.start == atCursor && (!s.begun || s.reconnects && offset < s.next):
		s.checkCursor(offset)
	case s.start == atTail && !s.begun && (s.reconnects || offset <= s.next):
	case offset < s.next:
		l.history.Violation("stream %s went back from offset %d to %d for %s", l.name, s.next, offset, s.reader)
	case s.start == atCursor: // another consumer may have moved the cursor meanwhile
		s.checkPassable(s.next, offset)
	case offset == s.next:
	case l.mayBeRemoved(offset - 1):
		l.counts.Overtaken++
	default:
		l.history.Violation("stream %s skipped the offsets %d to %d for %s", l.name, s.next, offset-1, s.reader)
	}
	if s.begun, s.next = true, offset+1; s.start != atCursor {
		l.reached[s.reader] = s.next
	}
}

// checkCursor checks the offset at which the consumer found the cursor. The caller holds the ledger's mu.
func (s *streamSubscription) checkCursor(offset int64) {
	l := s.ledger
	l.counts.AtCursor++
	if offset < s.floor {
		l.history.Violation("the cursor of stream %s went back from offset %d to %d for %s", l.name, s.floor, offset, s.reader)
	}
	s.checkPassable(l.passable.below, offset)
	s.applied = offsetSet{below: offset}
}

// checkPassable checks that the cursor could pass the offsets in [from, to). The caller holds the
// ledger's mu.
func (s *streamSubscription) checkPassable(from, to int64) {
	l, overtaken := s.ledger, false
	for offset := from; offset < to; offset++ {
		switch {
		case l.passable.has(offset):
		case l.mayBeRemoved(offset):
			overtaken = true
		default:
			l.history.Violation("the cursor of stream %s passed the unacknowledged offset %d for %s", l.name, offset, s.reader)
		}
		l.passable.add(offset)
	}
	if overtaken {
		l.counts.Overtaken++
	}
}

// settling records an acknowledgement, a rejection or a requeue before it is sent.
func (s *streamSubscription) settling(offset int64, requeue bool) {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	switch {
	case s.start != atCursor:
	case requeue:
		s.requeued[offset]++
	default:
		s.ledger.passable.add(offset)
	}
}

// settled records that an acknowledgement or a rejection was applied.
func (s *streamSubscription) settled(offset int64) {
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	if s.start == atCursor && !s.reconnects { // after a reconnection, the offset may be pending again
		s.applied.add(offset)
		s.ledger.committed = max(s.ledger.committed, s.applied.below)
	}
}
