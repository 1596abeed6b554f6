package fsm

import (
	"bytes"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/hops"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// insertExchange adds e to the state and computes its derived fields.
func (s *state) insertExchange(e *exchange) {
	fields, _ := table.Parse(e.arguments, nil)
	e.routes = arguments.RoutingType(e.kind, fields)
	e.hashing = route.NewHashIndex[*binding](e.routes, fields)
	if e.routes == route.Federating {
		limit, _ := hops.Parse(fields)
		e.hops = &limit
	}
	e.policies = e.vhost.policies.Initial(e.number, e.policyTarget())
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
	s.events.recordExchange(EventExchangeCreated, e)
}

// checkPutExchange validates a declaration. It returns the vhost and the existing exchange, if any,
// or a refusal.
func (s *state) checkPutExchange(c *PutExchange) (*vhost, *exchange, Result) {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return nil, nil, command.NoVhost(c.Vhost)
	}
	if c.Type == "" {
		return v, nil, refuse(CommandInvalid, "invalid exchange type ''")
	}
	if r := arguments.CheckExchangeType(c.Type, s.featureLevel); r.Code != OK {
		return v, nil, r
	}
	if c.Name == "" {
		return v, nil, onDefaultExchange()
	}
	if r := command.CheckNames(c.Arguments, c.Name); r.Code != OK {
		return v, nil, r
	}
	e := v.exchanges[c.Name]
	if e == nil {
		if strings.HasPrefix(c.Name, "amq.") {
			return v, nil, refuse(AccessRefused, "exchange name '%s' contains reserved prefix 'amq.*'", c.Name)
		}
		if r := arguments.CheckNewExchange(c, v.name, s.featureLevel); r.Code != OK {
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
			return v, e, arguments.Inequivalent(x.argument, "exchange", c.Name, v.name, quoted(x.received), quoted(x.current))
		}
	}
	return v, e, arguments.CheckEquivalentExchange(c, v.name, e.arguments)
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
		return nil, command.NoVhost(c.Vhost)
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
	s.dedup.Remove(e.window)
	s.discardDelayed(e, removal.ExchangeDeleted)
	s.sum -= e.hash
	s.events.recordExchange(EventExchangeDeleted, e)
}
