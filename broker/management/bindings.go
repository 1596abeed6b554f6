package management

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

func destinationType(kind fsm.DestinationKind) string {
	if kind == fsm.ToExchange {
		return "exchange"
	}
	return "queue"
}

func binding(b *fsm.BindingInfo) object {
	return object{"source": b.Source, "vhost": b.Vhost, "destination": b.Destination, "destination_type": destinationType(b.Kind),
		"routing_key": b.Key, "arguments": fromTable(b.Arguments), "properties_key": propertiesKey(b.Key, b.Arguments)}
}

func (c *call) bindingsIn(vhosts []fsm.VhostInfo) error {
	hideImplicit := queryFlag(c.r.URL.Query(), "hide_implicit")
	return c.bindingList(perVhost(vhosts, func(v fsm.VhostInfo) fsm.Listing[fsm.BindingInfo] {
		if hideImplicit {
			return c.inspection.ListBindings(v)
		}
		return listing.Concat(c.inspection.ListBindingsFrom(v, ""), c.inspection.ListBindings(v))
	})...)
}

func (c *call) bindings() error { return c.bindingsIn(c.inspection.Vhosts()) }

func (c *call) vhostBindings() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	return c.bindingsIn([]fsm.VhostInfo{v})
}

func (c *call) queueBindings() error {
	v, q, err := c.lookupQueue()
	if err != nil {
		return err
	}
	return c.bindingList(c.inspection.ListBindingsTo(v, fsm.ToQueue, q.Name))
}

func (c *call) bindingsFrom() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	return c.bindingList(c.inspection.ListBindingsFrom(v, x.Name))
}

func (c *call) bindingsTo() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	return c.bindingList(c.inspection.ListBindingsTo(v, fsm.ToExchange, x.Name))
}

// bindingEnds is the source and destination of a binding, as named in the request path.
type bindingEnds struct {
	vhost               fsm.VhostInfo
	source, destination string
	kind                fsm.DestinationKind
}

// bindsExchange reports whether the destination in the request path is an exchange.
func (c *call) bindsExchange() bool {
	segments := strings.Split(c.r.URL.EscapedPath(), "/") // "", api, bindings, VHOST, e, SOURCE, q or e, …
	return segments[6] == "e"
}

// lookupEnds resolves the source and destination in the request path. It returns errNotFound if
// either does not exist.
func (c *call) lookupEnds() (e bindingEnds, err error) {
	if e.vhost, err = c.lookupVhost(c.args[0]); err != nil {
		return e, err
	}
	e.source, e.destination = exchangeName(c.args[1]), c.args[2]
	_, found := c.inspection.Exchange(e.vhost, e.source)
	if c.bindsExchange() {
		e.kind, e.destination = fsm.ToExchange, exchangeName(e.destination)
		_, ok := c.inspection.Exchange(e.vhost, e.destination)
		found = found && ok
	} else {
		_, ok := c.inspection.Queue(e.vhost, e.destination)
		found = found && ok
	}
	if !found {
		return e, errNotFound
	}
	return e, nil
}

func (c *call) bindingsBetween() error {
	e, err := c.lookupEnds()
	if err != nil {
		return err
	}
	return c.bindingList(c.inspection.ListBindingsBetween(e.vhost, e.source, e.kind, e.destination, nil))
}

// lookupBinding returns the binding named in the request path.
func (c *call) lookupBinding() (e bindingEnds, _ fsm.BindingInfo, err error) {
	if e, err = c.lookupEnds(); err != nil {
		return e, fsm.BindingInfo{}, err
	}
	key, hash := splitPropertiesKey(c.args[3])
	for b := range listing.All(c.inspection.ListBindingsBetween(e.vhost, e.source, e.kind, e.destination, &key)) {
		if isArgumentsHash(hash, b.Arguments) {
			return e, b, nil
		}
	}
	return e, fsm.BindingInfo{}, errNotFound
}

func (c *call) binding() error {
	_, b, err := c.lookupBinding()
	if err != nil {
		return err
	}
	return c.one(binding(&b))
}

func (c *call) bind() error {
	e, err := c.lookupEnds()
	if err != nil {
		return err
	}
	b, err := c.declaration("routing_key", "arguments")
	if err != nil {
		return err
	}
	m := broker.Binding{Kind: e.kind, Source: e.source, Destination: e.destination}
	if m.Key, err = b.text("routing_key", ""); err != nil {
		return err
	}
	if m.Arguments, err = b.arguments(); err != nil {
		return err
	}
	if name, ok := b["properties_key"].(string); ok {
		m.Arguments = c.storedArguments(e, m, name)
	}
	return c.withSession(e.vhost.Name, func(s *broker.Session) error {
		if err := s.Bind(c.ctx, m); err != nil {
			return err
		}
		c.warn(c.declared(e.vhost, m.Arguments).BindingWarnings()...)
		// The key is escaped twice, because tools unescape the last segment once and compare the
		// result with properties_key.
		c.w.Header().Set("Location", url.PathEscape(e.destination)+"/"+url.PathEscape(propertiesKey(m.Key, m.Arguments)))
		return c.done(http.StatusCreated)
	})
}

// storedArguments returns the arguments of the binding with a properties key if m is its JSON form,
// and otherwise m's. JSON loses types such as timestamps, so m would become a second binding.
func (c *call) storedArguments(e bindingEnds, m broker.Binding, propertiesKey string) []byte {
	_, hash := splitPropertiesKey(propertiesKey)
	given, _ := json.Marshal(fromTable(m.Arguments)) // decoded tables always encode
	for b := range listing.All(c.inspection.ListBindingsBetween(e.vhost, e.source, e.kind, e.destination, &m.Key)) {
		if !isArgumentsHash(hash, b.Arguments) {
			continue
		}
		if shown, _ := json.Marshal(fromTable(b.Arguments)); bytes.Equal(shown, given) {
			return b.Arguments
		}
	}
	return m.Arguments
}

func (c *call) unbind() error {
	e, b, err := c.lookupBinding()
	if err != nil {
		return err
	}
	return c.withSession(e.vhost.Name, func(s *broker.Session) error {
		if err := s.Unbind(c.ctx, broker.Binding{Kind: b.Kind, Source: b.Source, Destination: b.Destination, Key: b.Key,
			Arguments: b.Arguments}); err != nil {
			return err
		}
		return c.done(http.StatusNoContent)
	})
}
