package fsm

import (
	"bytes"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/hops"
)

// insertExchange adds e to the state and computes its derived fields.
func (s *state) insertExchange(e *exchange) {
	fields, _ := table.Parse(e.arguments, nil)
	e.routes = routingType(e.kind, fields)
	e.hashing = newHashRouter(e.routes, fields)
	if e.routes == federating {
		limit, _ := hops.Parse(fields)
		e.hops = &limit
	}
	e.policies = e.vhost.initialPolicy(e.number, e.policyTarget())
	s.setExchangeRules(e)
	e.vhost.exchanges[e.name] = e
	e.vhost.catalog.addExchange(e)
	s.noteFederated(e.policies, &e.vhost.catalog.federation)
	s.chargeExchange(e, 1)
	s.exchangesChanged = true
	if !e.durable {
		e.transient = s.drop.exchanges.PushBack(e)
	}
	e.row = s.exchanges.Add(e)
	e.hash = e.digest()
	s.sum += e.hash
	s.recordExchange(EventExchangeCreated, e)
}

// routingType returns the type by which an exchange routes.
func routingType(kind string, arguments []table.Field) string {
	if f := table.Find(arguments, "x-delayed-type"); f != nil && kind == delayedMessage {
		return string(f.Value)
	}
	return kind
}

// checkExchangeType refuses a type that is unknown or that the feature level does not allow.
func (s *state) checkExchangeType(kind string) Result {
	var level uint16
	switch kind {
	case direct, fanout, topic, headers, delayedMessage:
	case consistentHash, modulusHash, deduplicating:
		level = feature.PluginExchanges
	case localRandom:
		level = LevelAMQP10
	case federating:
		level = LevelFederation
	default:
		return refuse(CommandInvalid, "unknown exchange type '%s'", kind)
	}
	if s.featureLevel < level {
		return refuse(CommandInvalid, "exchange type '%s' needs feature level %d, but the cluster is at level %d: "+
			"upgrade every node and unset --max-feature-level", kind, level, s.featureLevel)
	}
	return Result{}
}

// checkExchangeArguments validates the arguments of a new exchange that depend on its type.
func (s *state) checkExchangeArguments(kind string, arguments []table.Field) Result {
	if r := s.checkDelayedType(kind, arguments); r.Code != OK {
		return r
	}
	switch routingType(kind, arguments) {
	case consistentHash:
		return checkHashArguments(arguments)
	case deduplicating:
		return checkCacheArguments(arguments)
	case federating:
		if _, ok := hops.Parse(arguments); !ok {
			return refuse(PreconditionFailed, "an exchange of type '%s' needs the integer argument 'x-max-hops'", federating)
		}
	}
	return Result{}
}

// checkPutExchange validates a declaration. It returns the vhost and the existing exchange, if any,
// or a refusal.
func (s *state) checkPutExchange(c *PutExchange) (*vhost, *exchange, Result) {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return nil, nil, noVhost(c.Vhost)
	}
	if c.Type == "" {
		return v, nil, refuse(CommandInvalid, "invalid exchange type ''")
	}
	if r := s.checkExchangeType(c.Type); r.Code != OK {
		return v, nil, r
	}
	if c.Name == "" {
		return v, nil, onDefaultExchange()
	}
	if r := checkNames(c.Arguments, c.Name); r.Code != OK {
		return v, nil, r
	}
	fields, _ := table.Parse(c.Arguments, nil)
	alternate := table.Find(fields, "alternate-exchange")
	e := v.exchanges[c.Name]
	if e == nil {
		if strings.HasPrefix(c.Name, "amq.") {
			return v, nil, refuse(AccessRefused, "exchange name '%s' contains reserved prefix 'amq.*'", c.Name)
		}
		if alternate != nil && alternate.Tag != 'S' {
			return v, nil, refuse(PreconditionFailed,
				"invalid type '%s' for arg 'alternate-exchange' in exchange '%s' in vhost '%s'", alternate.TypeName(), c.Name, v.name)
		}
		if r := s.checkExchangeArguments(c.Type, fields); r.Code != OK {
			return v, nil, r
		}
		if r := checkExchangeDeduplication(c, v, fields); r.Code != OK {
			return v, nil, r
		}
		return v, nil, v.checkExchangeLimits(c.Name, c.Arguments)
	}
	for _, x := range []struct {
		argument          string
		received, current any
	}{{"type", c.Type, e.kind}, {"durable", c.Durable, e.durable}, {"auto_delete", c.AutoDelete, e.autoDelete},
		{"internal", c.Internal, e.internal}} {
		if x.received != x.current {
			return v, e, inequivalent(x.argument, "exchange", c.Name, v, quoted(x.received), quoted(x.current))
		}
	}
	current, _ := table.Parse(e.arguments, nil)
	compared := exchangeArguments
	if e.kind == delayedMessage {
		compared = append([]string{"x-delayed-type"}, compared...)
	}
	if e.hops != nil {
		compared = append([]string{"x-max-hops"}, compared...)
	}
	for _, name := range compared {
		if f, was := table.Find(fields, name), table.Find(current, name); !sameArgument(f, was) {
			received, present := table.DescribeBoth(f, was)
			return v, e, inequivalent(name, "exchange", c.Name, v, received, present)
		}
	}
	return v, e, Result{}
}

// exchangeArguments lists the arguments that must match when an exchange is redeclared.
var exchangeArguments = []string{"alternate-exchange", "x-deduplication-header", "x-deduplication-window", "x-deduplication-size"}

func sameArgument(a, b *table.Field) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(b)
}

func (s *state) applyPutExchange(c *PutExchange) Result {
	v, e, r := s.checkPutExchange(c)
	if r.Code != OK || e != nil {
		return r
	}
	s.insertExchange(&exchange{number: s.nextNumber(), vhost: v, name: strings.Clone(c.Name), kind: strings.Clone(c.Type),
		durable: c.Durable, autoDelete: c.AutoDelete, internal: c.Internal, arguments: bytes.Clone(c.Arguments)})
	return Result{Created: true}
}

// checkDeleteExchange returns the exchange to delete, or nil if it is missing or the command is
// refused.
func (s *state) checkDeleteExchange(c *DeleteExchange) (*exchange, Result) {
	v := s.vhosts[c.Vhost]
	switch {
	case v == nil:
		return nil, noVhost(c.Vhost)
	case c.Name == "":
		return nil, onDefaultExchange()
	case strings.HasPrefix(c.Name, "amq."):
		return nil, refuse(AccessRefused, "deletion of system exchange '%s' in vhost '%s' not allowed", c.Name, v.name)
	}
	e := v.exchanges[c.Name]
	if e != nil && c.IfUnused && len(e.from) > 0 {
		return nil, refuse(PreconditionFailed, "exchange '%s' in vhost '%s' in use", c.Name, v.name)
	}
	return e, Result{}
}

func (s *state) applyDeleteExchange(c *DeleteExchange) Result {
	e, r := s.checkDeleteExchange(c)
	if e != nil {
		s.deleteExchange(e)
	}
	return r
}

// deleteExchange removes an exchange, its bindings and delayed messages, and any auto-delete
// exchanges that thereby lose their last binding. It avoids recursion because a client could build
// a chain of exchanges long enough to overflow the stack.
func (s *state) deleteExchange(e *exchange) {
	for pending := []*exchange{e}; len(pending) > 0; {
		e, pending = pending[len(pending)-1], pending[:len(pending)-1]
		if e.gone {
			continue
		}
		s.removeExchange(e)
		for _, list := range []*bindingList{&e.from, &e.into} {
			for len(*list) > 0 {
				b := (*list)[len(*list)-1]
				s.removeBinding(b)
				if b.source.shouldAutoDelete() {
					pending = append(pending, b.source)
				}
			}
		}
	}
}

// shouldAutoDelete reports whether e is an auto-delete exchange with no outgoing bindings left.
func (e *exchange) shouldAutoDelete() bool { return e.autoDelete && len(e.from) == 0 }

func (s *state) removeExchange(e *exchange) {
	e.gone = true
	s.exchangesChanged = true
	delete(e.vhost.exchanges, e.name)
	e.vhost.catalog.removeExchange(e)
	s.noteFederated(e.policies, &e.vhost.catalog.federation)
	s.chargeExchange(e, -1)
	if !e.durable {
		s.drop.exchanges.Remove(e.transient)
	}
	if moved := s.exchanges.Remove(e.row); moved != nil {
		moved.row = e.row
	}
	s.removeWindow(e.window)
	s.discardDelayed(e)
	s.sum -= e.hash
	s.recordExchange(EventExchangeDeleted, e)
}
