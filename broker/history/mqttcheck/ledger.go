package mqttcheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// expectation says whether a message must arrive.
type expectation uint8

const (
	optional expectation = iota
	required
	forbidden
)

// message is a publish or a will. Its payload is its unique name.
type message struct {
	mqtt.Message
	flow          *flow
	number        int // in its flow, from 1
	sent, arrived time.Time
	forbidden     bool
}

// flow counts the messages with one publisher, topic and QoS, which keep their order.
type flow struct{ sent, arrived int }

// ledger compares what was published with what arrives. It is safe for concurrent use.
type ledger struct {
	violation func(format string, args ...any)

	mu       sync.Mutex // guards the fields below, and those of messages and flows that change
	flows    map[string]*flow
	messages map[string]*message
	awaited  map[string]*message
	retained map[string]int // each topic's highest acknowledged number
	result   Result
}

func newLedger(violation func(string, ...any)) *ledger {
	return &ledger{violation: violation, flows: map[string]*flow{}, messages: map[string]*message{},
		awaited: map[string]*message{}, retained: map[string]int{}}
}

func (l *ledger) add(publisher, topic string, qos uint8, retain bool) *message {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := fmt.Sprintf("%s:%s:qos%d", publisher, topic, qos)
	if l.flows[name] == nil {
		l.flows[name] = new(flow)
	}
	f := l.flows[name]
	f.sent++
	m := &message{flow: f, number: f.sent, sent: time.Now(),
		Message: mqtt.Message{Topic: topic, QoS: qos, Retain: retain, Payload: fmt.Appendf(nil, "%s:%d", name, f.sent)}}
	l.messages[string(m.Payload)] = m
	return m
}

// accepted records a PUBACK or PUBREC, and returns when the message was first sent.
func (l *ledger) accepted(published *mqtt.Message) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.messages[string(published.Payload)]
	if m.QoS == 1 {
		l.result.QoS1++
	} else {
		l.result.QoS2++
	}
	if m.Retain {
		l.retained[m.Topic] = m.number
	} else if m.arrived.IsZero() {
		l.awaited[string(m.Payload)] = m
	}
	return m.sent
}

// lookup returns nil after a violation if no such message was published. The caller holds mu.
func (l *ledger) lookup(client string, got *mqtt.Message) *message {
	m := l.messages[string(got.Payload)]
	if m == nil || m.Topic != got.Topic || m.QoS != got.QoS {
		l.violation("MQTT client %s got the unknown message %.60q on %q with QoS %d", client, got.Payload, got.Topic, got.QoS)
		return nil
	}
	return m
}

func (l *ledger) delivered(client string, got *mqtt.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.lookup(client, got)
	switch {
	case m == nil:
		return
	case !m.arrived.IsZero():
		if m.QoS == 2 {
			l.violation("MQTT message %s arrived twice", m.Payload)
		}
		return
	case m.Topic == jobsTopic:
		l.result.Shared++
	case m.forbidden || m.Topic != inbox(client):
		l.violation("MQTT message %s must not arrive at %s", m.Payload, client)
	case m.number < m.flow.arrived:
		l.violation("MQTT message %s arrived after number %d", m.Payload, m.flow.arrived)
	}
	m.arrived, m.flow.arrived = time.Now(), m.number
	delete(l.awaited, string(m.Payload))
}

func (l *ledger) arrived(m *message) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !m.arrived.IsZero()
}

// ended records a connection that the broker had accepted.
func (l *ledger) ended(c amqpcheck.Connection, will *message, e expectation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.result.Connections = append(l.result.Connections, c)
	if will.forbidden = e == forbidden; e == required {
		l.result.Wills++
	}
	switch arrived := !will.arrived.IsZero(); {
	case arrived && (will.forbidden || will.arrived.Before(c.Served)):
		l.violation("MQTT message %s arrived while its connection was open", will.Payload)
	case !arrived && e == required:
		l.awaited[string(will.Payload)] = will
	}
}

// abandon stops waiting for the messages of a topic whose subscriber has left.
func (l *ledger) abandon(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.awaited, func(_ string, m *message) bool { return m.Topic == topic })
}

// missing lists the required messages that have not arrived.
func (l *ledger) missing() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Keys(l.awaited)), ", ")
}

// view checks one subscription to the retained topics.
type view struct {
	ledger       *ledger
	client       string
	before, last map[string]int // by topic: the number acknowledged before subscribing, and the last seen
	mayWait      bool           // its retained messages may be postponed, and so follow later ones
}

func (l *ledger) newView(client string) *view {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &view{ledger: l, client: client, before: maps.Clone(l.retained), last: map[string]int{}}
}

func (v *view) delivered(got *mqtt.Message) {
	l := v.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.lookup(v.client, got)
	if m == nil {
		return
	}
	before, last := v.before[m.Topic], v.last[m.Topic]
	ok := (m.number == last+1 || v.mayWait && last == 0) && m.number > before
	if got.Retain {
		ok = (last == 0 || v.mayWait && m.number == last) && m.number >= before
		l.result.Retained++
	}
	if v.last[m.Topic] = m.number; !ok {
		l.violation("MQTT client %s got %s with RETAIN %t after number %d; number %d was retained before it subscribed",
			v.client, m.Payload, got.Retain, last, before)
	}
}

func (v *view) isComplete() bool {
	for topic := range v.before {
		if v.last[topic] == 0 {
			return false
		}
	}
	return true
}

func (v *view) checkComplete() {
	for topic := range v.before {
		if v.last[topic] == 0 {
			v.ledger.violation("MQTT client %s got no retained message for %s", v.client, topic)
		}
	}
}
