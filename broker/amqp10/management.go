package amqp10

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// maxResponseBytes limits the management responses of a connection that wait for credit or a window.
const maxResponseBytes = 1 << 20

var statuses = map[amqp10.Condition]int{
	amqp10.NotFound: http.StatusNotFound, amqp10.UnauthorizedAccess: http.StatusForbidden,
	amqp10.ResourceLimitExceeded: http.StatusForbidden, amqp10.NotAllowed: http.StatusForbidden,
	amqp10.InternalError: http.StatusInternalServerError,
}

// manage queues a management request.
func (l *inbound) manage(r receipt, m amqp10.Message, size int) error {
	s := l.session
	if size > maxFrameSize || r.tx != nil {
		return l.refuse(r, amqp10.Errorf(amqp10.NotAllowed,
			"a management request must have at most %d bytes, and be outside of a transaction", maxFrameSize))
	}
	s.Do(size, func() error {
		pair, err := l.findPair()
		if err != nil {
			l.fail(err)
			return nil
		}
		p := amqp10.PropertiesOf(m.Properties)
		request := request{Channel: s.Channel, session: s.conn.broker, body: bodyValue(&m)}
		status, body, err := request.serve(strings.ToUpper(string(p[amqp10.Subject].Bytes())), string(p[amqp10.To].Bytes()))
		if interrupted(err) {
			return err
		}
		if err != nil {
			e := errorOf(err)
			status, body = cmp.Or(statuses[e.Condition], http.StatusBadRequest), convert.Text(e.Description)
			if strings.HasPrefix(e.Description, "inequivalent") {
				status = http.StatusConflict
			}
			s.conn.CountRefusal()
		}
		l.answer(r, accepted)
		pair.respond(p[amqp10.MessageID], status, body)
		return nil
	})
	return nil
}

// findPair returns the link for the responses.
func (l *inbound) findPair() (*outbound, error) {
	n := l.session.conn
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.responseBytes > maxResponseBytes {
		return nil, amqp10.Errorf(amqp10.ResourceLimitExceeded, "too many management responses are waiting for link credit")
	}
	for _, pair := range l.session.consumers {
		if pair.management && pair.name == l.name {
			return pair, nil
		}
	}
	return nil, amqp10.Errorf(amqp10.PreconditionFailed, "the session has no receiver for %s with the name '%s'", managementAddress, l.name)
}

func (l *outbound) respond(id amqp10.Value, status int, body amqp10.Value) {
	p := amqp10.Properties{amqp10.Subject: convert.Text(strconv.Itoa(status)), amqp10.CorrelationID: id}
	version := amqp10.TypeApplicationProperties.Describe(amqp10.Map.Of(convert.Text("http:response"), convert.Text("1.1")))
	m := outgoing{link: l, head: append(p.Section(), version...), body: amqp10.TypeAMQPValue.Describe(body)}
	m.responseBytes = m.size() + outgoingOverhead
	n := l.session.conn
	n.mu.Lock()
	defer n.mu.Unlock()
	n.responseBytes += m.responseBytes
	l.responses = append(l.responses, m)
	l.sendResponses()
}

// sendResponses sends responses while there is credit. The caller holds the connection's mu.
func (l *outbound) sendResponses() {
	for ; len(l.responses) > 0 && l.credit.left() > 0; l.responses = l.responses[1:] {
		l.send(&l.responses[0])
		l.responses[0] = outgoing{}
	}
}
