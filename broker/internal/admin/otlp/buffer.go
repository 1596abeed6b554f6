package otlp

import "github.com/warrenmq/warren/broker"

const (
	maxBatchBytes  = 512 << 10             // below the 1 MiB that proxies commonly accept
	maxBufferBytes = 8<<20 - maxBatchBytes // the rest is for the batch in flight
	spanOverhead   = 384                   // bytes of a span without its texts, in memory or encoded
)

func size(s *broker.Span) int {
	n := spanOverhead
	for _, text := range texts(s) {
		n += len(*text)
	}
	return n
}

// buffer holds the unsent spans. A vhost that uses less than an equal share of it loses none.
type buffer struct {
	vhosts map[string]*backlog // none is empty
	bytes  int
}

// backlog holds the spans of one vhost, oldest first.
type backlog struct {
	spans []*broker.Span
	bytes int
}

// add stores s, and returns the number of spans that it dropped to make room.
func (b *buffer) add(s *broker.Span) (dropped int) {
	own := b.vhosts[s.Vhost]
	if own == nil {
		own = new(backlog)
		b.vhosts[s.Vhost] = own
	}
	own.spans = append(own.spans, s)
	own.bytes += size(s)
	b.bytes += size(s)
	for ; b.bytes > maxBufferBytes; dropped++ {
		victim := own
		for _, other := range b.vhosts {
			if victim.bytes >= b.bytes/len(b.vhosts) {
				break
			}
			victim = other
		}
		b.pop(victim)
	}
	return dropped
}

// take removes one batch, to which the vhosts contribute in turn.
func (b *buffer) take() (batch []*broker.Span) {
	for room := maxBatchBytes; b.bytes > 0; {
		for _, l := range b.vhosts {
			room -= size(l.spans[0])
			if room < 0 {
				return batch
			}
			batch = append(batch, b.pop(l))
		}
	}
	return batch
}

func (b *buffer) pop(l *backlog) *broker.Span {
	s := l.spans[0]
	l.spans[0], l.spans = nil, l.spans[1:]
	l.bytes -= size(s)
	b.bytes -= size(s)
	if len(l.spans) == 0 {
		delete(b.vhosts, s.Vhost)
	}
	return s
}
