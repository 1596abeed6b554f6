package broker

import "github.com/warrenmq/warren/fsm"

// Trace returns where a message with these encoded properties would go if it were published now. It
// changes nothing, and does not check whether the viewer may publish.
func (i *Inspection) Trace(v fsm.VhostInfo, exchange, key string, properties []byte) (fsm.Trace, error) {
	p := &fsm.Publish{Vhost: i.contents(v), Exchange: exchange, RoutingKey: key, Properties: properties}
	trace, r := i.machine.Trace(p, i.leadership.broker.clock.Now())
	if r.Code != fsm.OK {
		return fsm.Trace{}, &Error{Code: r.Code, Message: r.Message}
	}
	return trace, nil
}
