package definitions

import (
	"cmp"
	"strings"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

const (
	queueTypeArgument = "x-queue-type"
	reservedPrefix    = "amq."
)

func isBuiltIn(exchange string) bool {
	return exchange == "" || strings.HasPrefix(exchange, reservedPrefix)
}

func (p *planner) planExchange(e *entry) {
	e.name = e.label("name")
	vhost := p.locate(e)
	_, exists := p.draft.Exchange(vhost, e.name)
	switch reserved := isBuiltIn(e.name); {
	case !e.ok():
	case reserved && exists:
		e.outcome = passedOver
		return
	case reserved:
		p.skipObject(e, "Warren has no such built-in exchange, and names that start with amq. are reserved")
		return
	}
	e.require("type")
	c := fsm.PutExchange{Name: e.name, Type: e.keyword("type", ""), Durable: e.flag("durable", true),
		AutoDelete: e.flag("auto_delete", false), Internal: e.flag("internal", false),
		Arguments: e.table("arguments", e.settings("arguments"))}
	if !e.ok() {
		return
	}
	switch r, changed := p.try(e.vhost, func(vhost uint64) fsm.Command { c.Vhost = vhost; return c }); {
	case r.Code != fsm.OK && exists:
		e.keepExisting(r)
	case r.Code == fsm.CommandInvalid && c.Type != "":
		p.skipObject(e, "Warren has no exchange type %.60q", c.Type)
	default:
		e.record(r, changed)
	}
	p.review(e, c.Arguments, diagnosis.Declaration.ExchangeWarnings)
}

// skipObject skips a queue or an exchange that Warren cannot serve.
func (p *planner) skipObject(e *entry, format string, args ...any) {
	p.unserved[reference{e.section, e.vhost, e.name}] = true
	e.skip(format, args...)
}

func (e *entry) keepExisting(refusal fsm.Result) {
	e.skip("it exists with other properties, and is kept as it is: %s", withoutCode(refusal.Message))
}

// planTypedQueue plans a queue unless its type depends on the default of its vhost.
func (p *planner) planTypedQueue(e *entry) (done bool) {
	e.name = e.label("name")
	p.locate(e)
	if e.ok() && !e.has("type") {
		return false
	}
	p.planQueue(e)
	return true
}

func (p *planner) planQueue(e *entry) {
	v, _ := p.draft.Vhost(e.vhost)
	_, exists := p.draft.Queue(v.Number, e.name)
	arguments := e.settings("arguments")
	kind := p.resolveQueueType(e, v, arguments)
	c := fsm.PutQueue{Name: e.name, Durable: e.flag("durable", true), AutoDelete: e.flag("auto_delete", false),
		Arguments: e.table("arguments", arguments)}
	exclusive := e.flag("exclusive", false)
	switch {
	case !e.ok():
	case kind == "stream" && !p.hasStreams() && exists:
		e.skip("it is a stream in the file; the existing queue is kept as it is")
	case kind == "stream" && !p.hasStreams():
		p.skipObject(e, "%s", p.whyNoStreams())
	case strings.HasPrefix(kind, "rabbit_"):
		p.skipObject(e, "Warren has no queue type %.60q", kind)
	case !exists && (exclusive || strings.HasPrefix(e.name, reservedPrefix)):
		p.skipObject(e, "an exclusive or server-named queue belongs to the client that declared it")
	default:
		c.Vhost = v.Number
		p.draft.ApplyQueueDefaults(&c, p.defaults.QueueType, false)
		ignored := p.draft.CheckIgnoredArguments(&c)
		switch r, changed := p.try(e.vhost, func(vhost uint64) fsm.Command { c.Vhost = vhost; return c }); {
		case exists && r.Code != fsm.OK:
			e.keepExisting(r)
		case exists && ignored.Code != fsm.OK:
			e.keepExisting(ignored)
		default:
			r.Message = jsontable.ExplainQuotes(r.Message, c.Arguments)
			e.record(r, changed)
			if e.ok() && ignored.Code != fsm.OK {
				e.warn("an argument has no effect: %s", withoutCode(ignored.Message))
			}
		}
	}
	defaultType := p.draft.VhostSettings(v.Number).DefaultQueueType
	p.review(e, c.Arguments, func(d diagnosis.Declaration) []string { return d.QueueWarnings(defaultType) })
}

// resolveQueueType returns the type that an entry asks for, or "". If that comes from the key
// "type" and differs from the vhost's default, it is added to the arguments.
func (p *planner) resolveQueueType(e *entry, v fsm.VhostInfo, arguments map[string]any) string {
	if arguments[queueTypeArgument] == "undefined" { // written by some versions of RabbitMQ
		delete(arguments, queueTypeArgument)
	}
	kind := e.keyword("type", "")
	defaultKind := cmp.Or(p.draft.VhostSettings(v.Number).DefaultQueueType, p.defaults.QueueType, "classic")
	// Under any other default, a new queue cannot be without a type, so it takes the exported one.
	if _, exists := p.draft.Queue(v.Number, e.name); e.flag(ownUntyped, false) && (exists || defaultKind == "classic") {
		delete(arguments, queueTypeArgument)
		return ""
	}
	if declared, given := arguments[queueTypeArgument]; given {
		kind, _ = declared.(string)
		return kind
	}
	switch kind {
	case "", "undefined":
		if p.streamDefault[v.Name] {
			return "stream"
		}
		return ""
	case "rabbit_classic_queue", "rabbit_quorum_queue", "rabbit_stream_queue":
		kind = strings.Split(kind, "_")[1]
	}
	if kind != defaultKind || kind == "stream" { // a default would make a transient stream a classic queue
		arguments[queueTypeArgument] = kind
	}
	return kind
}

func (p *planner) planBinding(e *entry) {
	e.require("source", "destination", "destination_type")
	c := fsm.PutBinding{Source: e.text("source", ""), Destination: e.text("destination", ""),
		Key: e.text("routing_key", "")}
	e.name = c.Source + " -> " + c.Destination
	vhost := p.locate(e)
	e.ignore("properties_key")
	c.Arguments = e.table("arguments", e.fields("arguments"))
	destination := reference{queues, e.vhost, c.Destination}
	switch e.keyword("destination_type", "queue") {
	case "queue":
	case "exchange":
		c.Kind, destination.section = fsm.ToExchange, exchanges
	default:
		e.failAt(e.get("destination_type"), "destination_type must be queue or exchange")
	}
	if !e.ok() || p.isExported(vhost, c) {
		return
	}
	if c.Source == "" && c.Kind == fsm.ToQueue && c.Key == c.Destination {
		e.outcome = passedOver // every queue has this binding
		return
	}
	switch r, changed := p.try(e.vhost, func(vhost uint64) fsm.Command { c.Vhost = vhost; return c }); {
	case r.Code == fsm.NotFound && p.unserved[reference{exchanges, e.vhost, c.Source}]:
		e.skip("exchange %q was skipped (routing key %q)", c.Source, c.Key)
	case r.Code == fsm.NotFound && p.unserved[destination]:
		e.skip("%s %q was skipped (routing key %q)", destination.section.kind, c.Destination, c.Key)
	case r.Code == fsm.NotFound, r.Code == fsm.ResourceLocked, r.Code == fsm.AccessRefused:
		e.skip("%s (routing key %q)", withoutCode(r.Message), c.Key)
	default:
		e.record(r, changed)
	}
	p.review(e, c.Arguments, diagnosis.Declaration.BindingWarnings)
}
