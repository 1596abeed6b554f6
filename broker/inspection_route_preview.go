package broker

import (
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// Trace returns where a message with these encoded properties would go if it were published now. It
// changes nothing. Only a viewer who may write to the exchange learns that a message is a duplicate,
// since that reveals a header of an earlier message.
func (i *Inspection) Trace(v fsm.VhostInfo, exchange, key string, properties []byte) (fsm.Trace, error) {
	p := &fsm.Publish{Vhost: i.contents(v), Exchange: exchange, RoutingKey: key, Properties: properties}
	run := i.machine.TraceUnique
	if i.viewer.Access(v).Allows(auth.Write, auth.ExchangeName(exchange)) {
		run = i.machine.Trace
	}
	trace, r := run(p, i.clock.Now())
	if r.Code != fsm.OK {
		return fsm.Trace{}, &Error{Code: r.Code, Message: r.Message}
	}
	return trace, nil
}
