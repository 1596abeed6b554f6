package amqp10

import (
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// activity is whether a link's consumer is the single active one of its queue.
type activity struct {
	known, active bool
	due           bool // the client has not been told
	// mayInterrupt allows a flow that the client has not asked for. It is false before the first credit,
	// and during a drain or an echo, because clients take any flow for the answer.
	mayInterrupt bool
}

var _ frontend.ActivityWatcher = (*connection)(nil)

// Activity implements frontend.ActivityWatcher.
func (n *connection) Activity(channel uint32, consumerTag string, active bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.sessions[channel-1].consumers[consumerTag]
	if l != nil && (!l.activity.known || l.activity.active != active) {
		l.activity.known, l.activity.active, l.activity.due = true, active, true
		l.sendDueFlow()
	}
}

// sendActivity sends f with the link's activity. The caller holds the connection's mu.
func (l *outbound) sendActivity(f amqp10.Flow) {
	const propertiesField = 10 // amqp10.Flow omits it, and would no longer be comparable with it
	s := l.session
	s.completeFlow(&f)
	encoded := amqp10.Value(amqp10.Append(nil, &f))
	var fields [propertiesField + 1]amqp10.Value
	for i := range propertiesField {
		fields[i] = encoded.Field(i)
	}
	fields[propertiesField] = amqp10.Map.Of(amqp10.Symbol.Text("rabbitmq:active"), amqp10.Boolean(l.activity.active))
	if l.activity.due = false; !s.stopped {
		s.conn.sendValue(s.number, amqp10.TypeFlow.Of(fields[:]...))
	}
}
