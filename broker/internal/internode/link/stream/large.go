package stream

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/warrenmq/warren/broker/internal/limit/bodypool"
)

const (
	pieceSize = 64 << 10
	// maxPiecesInFlight bounds the unacknowledged pieces, and so the bytes of large messages behind
	// which a small message of another lane can wait.
	maxPiecesInFlight = 32
	// hugeMessage is the size, in bytes, above which a large message belongs to the second class.
	hugeMessage = 4 << 20
)

// maxInProgress bounds the large messages that a receiver reassembles at once, by class. There are
// two classes so that messages that take seconds cannot occupy every slot.
var maxInProgress = [2]int{8, 2}

func classOf(size int) int {
	if size > hugeMessage {
		return 1
	}
	return 0
}

// largeMessage is an outgoing large message.
type largeMessage struct {
	size       int
	head, body []byte // what remains to be sent
	followers  []byte // frames of the small messages that wait for this one
}

// largeLane is a lane that has large messages to send.
type largeLane struct {
	id       uint64
	messages []largeMessage
}

// splitter moves large messages into a backlog piece by piece, taking turns between lanes.
type splitter struct {
	lanes      map[uint64]*largeLane
	waiting    [2][]*largeLane // lanes whose first message needs a slot, by class
	inProgress [2]int
	turns      []*largeLane // lanes whose first message has a slot
	inFlight   []uint64     // backlog positions at which the unacknowledged pieces end
	held       int          // total size of all followers
}

func (p *splitter) add(lane uint64, head, body []byte) {
	l, size := p.lanes[lane], len(head)+len(body)
	if l == nil {
		l = &largeLane{id: lane}
		p.lanes[lane] = l
		p.waiting[classOf(size)] = append(p.waiting[classOf(size)], l)
	}
	l.messages = append(l.messages, largeMessage{size: size, head: head, body: body})
}

// hold queues a small message's frame behind its lane's large messages. It returns false if the
// lane has none.
func (p *splitter) hold(lane uint64, start, rest []byte) bool {
	l := p.lanes[lane]
	if l == nil {
		return false
	}
	last := &l.messages[len(l.messages)-1]
	last.followers = append(append(last.followers, start...), rest...)
	p.held += len(start) + len(rest)
	return true
}

// feed appends about one write's worth of pieces to out, as far as maxPiecesInFlight allows.
func (p *splitter) feed(out *backlog) {
	if len(p.lanes) == 0 {
		return
	}
	p.inFlight = slices.DeleteFunc(p.inFlight, func(end uint64) bool { return end <= out.acked })
	for range min(chunkSize/pieceSize, maxPiecesInFlight-len(p.inFlight)) {
		p.announce(out)
		if len(p.turns) == 0 {
			return
		}
		l := p.turns[0]
		p.turns = slices.Delete(p.turns, 0, 1)
		if p.appendPiece(out, l) {
			p.finish(out, l)
		} else {
			p.turns = append(p.turns, l)
		}
	}
}

// announce gives the free slots to waiting lanes.
func (p *splitter) announce(out *backlog) {
	for class := range p.waiting {
		for len(p.waiting[class]) > 0 && p.inProgress[class] < maxInProgress[class] {
			l := p.waiting[class][0]
			p.waiting[class] = p.waiting[class][1:]
			p.inProgress[class]++
			p.turns = append(p.turns, l)
			out.appendHeader(frameLarge, l.id, l.messages[0].size)
		}
	}
}

// appendPiece appends the next piece of the lane's first message, and reports whether it was the last.
func (p *splitter) appendPiece(out *backlog, l *largeLane) bool {
	m := &l.messages[0]
	fromHead := min(len(m.head), pieceSize)
	fromBody := min(len(m.body), pieceSize-fromHead)
	out.appendHeader(framePiece, l.id, fromHead+fromBody)
	out.append(m.head[:fromHead])
	out.append(m.body[:fromBody])
	m.head, m.body = m.head[fromHead:], m.body[fromBody:]
	p.inFlight = append(p.inFlight, out.end)
	return len(m.head)+len(m.body) == 0
}

// finish removes the lane's first message, which is completely in out, and appends its followers.
func (p *splitter) finish(out *backlog, l *largeLane) {
	m := l.messages[0]
	l.messages[0] = largeMessage{}
	l.messages = l.messages[1:]
	out.append(m.followers)
	p.held -= len(m.followers)
	p.inProgress[classOf(m.size)]--
	if len(l.messages) == 0 {
		delete(p.lanes, l.id)
		return
	}
	class := classOf(l.messages[0].size)
	p.waiting[class] = append(p.waiting[class], l)
}

// assembler rebuilds incoming large messages.
type assembler struct {
	partial    map[uint64]*partialMessage // by lane
	inProgress [2]int
}

// partialMessage is an incoming large message. Unlike make, a strings.Builder does not clear its
// memory, which would hold up all lanes for as long as it takes to fault in the whole message.
type partialMessage struct {
	size     int
	pooled   []byte // used instead of received for the sizes that bodypool covers
	received strings.Builder
}

func (m *partialMessage) missing() int { return m.size - len(m.pooled) - m.received.Len() }

func (a *assembler) begin(lane uint64, size uint32) error {
	if size <= LargeMessage || size > MaxMessage {
		return fmt.Errorf("%w: a large message of %d bytes", errProtocol, size)
	}
	class := classOf(int(size))
	if a.partial[lane] != nil || a.inProgress[class] == maxInProgress[class] {
		return fmt.Errorf("%w: too many large messages at once", errProtocol)
	}
	a.inProgress[class]++
	m := &partialMessage{size: int(size)}
	if bodypool.Covers(m.size) {
		m.pooled = bodypool.Get(m.size)
	} else {
		m.received.Grow(m.size)
	}
	a.partial[lane] = m
	return nil
}

// add appends a piece to the lane's message, and returns the message once it is complete.
func (a *assembler) add(lane uint64, piece []byte) ([]byte, error) {
	m := a.partial[lane]
	if m == nil || len(piece) > m.missing() {
		return nil, fmt.Errorf("%w: a piece that belongs to no announced message", errProtocol)
	}
	if m.pooled != nil {
		m.pooled = append(m.pooled, piece...)
	} else {
		m.received.Write(piece)
	}
	if m.missing() > 0 {
		return nil, nil
	}
	delete(a.partial, lane)
	a.inProgress[classOf(m.size)]--
	if m.pooled != nil {
		return m.pooled, nil
	}
	return unsafe.Slice(unsafe.StringData(m.received.String()), m.size), nil
}
