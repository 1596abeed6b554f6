package follow

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Query selects the messages that meet all its conditions that are not zero.
type Query struct {
	Exchange   string // any exchange on the message's route; the default one is "amq.default"
	Queue      string // selects this queue's copy of a message, and what becomes of that
	MessageID  string
	TraceID    [16]byte
	MatchesKey func(string) bool // applied to the routing key and to those in CC
	Matches    func(*fsm.Message) bool

	Duration time.Duration // after which the trace stops; 0 for no limit
	Body     int           // the bytes of each body that Describe needs
	// Describe, unless nil, returns the JSON of a record's content. size is that of the whole body, or
	// -1 if it is unknown.
	Describe func(m *fsm.Message, size int) []byte
}

// needsContent reports whether only a message's content can tell if it matches.
func (q *Query) needsContent() bool {
	return q.Exchange != "" || q.MatchesKey != nil || q.needsProperties()
}

func (q *Query) needsProperties() bool {
	return q.MessageID != "" || q.TraceID != [16]byte{} || q.Matches != nil
}

// selects checks all conditions but Queue. m may be nil.
func (q *Query) selects(m *fsm.Message, passed []string) bool {
	if m == nil || q.Exchange != "" && q.Exchange != auth.ExchangeName(m.Exchange) && !slices.Contains(passed, q.Exchange) {
		return false
	}
	if q.MatchesKey != nil && !q.MatchesKey(m.RoutingKey) && !slices.ContainsFunc(fsm.RoutingKeysInHeaders(m.Properties), q.MatchesKey) {
		return false
	}
	id, _ := amqp091.PropertyBytes(m.Properties).Value(amqp091.PropertyMessageID)
	return (q.MessageID == "" || q.MessageID == string(id)) &&
		(q.TraceID == [16]byte{} || q.TraceID == contextOf(m.Properties).trace) && (q.Matches == nil || q.Matches(m))
}

func (q *Query) includes(p fsm.MessagePlace) bool { return q.Queue == "" || q.Queue == queueOf(p) }
