package management

import (
	"cmp"
	"net/http"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// Values of a vhost's key "delay_header".
const (
	delayOnAnyExchange      = "any-exchange"
	delayOnDelayedExchanges = "delayed-exchanges"
)

// settingsObject returns the keys of a vhost's JSON that describe its settings. Like RabbitMQ, it
// shows the node's default type, or else classic, if the vhost has none.
func settingsObject(s fsm.VhostSettings, nodeType string) object {
	tags, queueType := tagList(s.Tags), cmp.Or(s.DefaultQueueType, nodeType, "classic")
	metadata := object{"description": s.Description, "tags": tags, "default_queue_type": queueType}
	if s.Protected {
		metadata["protected_from_deletion"] = true
	}
	delayHeader := delayOnAnyExchange
	if s.DelayByExchange {
		delayHeader = delayOnDelayedExchanges
	}
	return object{"description": s.Description, "tags": tags, "default_queue_type": queueType,
		"tracing": s.Tracing, "protected_from_deletion": s.Protected, "delay_header": delayHeader,
		"metadata": metadata}
}

// vhostBody returns the body of a request that sets a vhost's settings. Keys that it gives only in
// "metadata", or in the spelling of older clients, are moved to their usual place.
func (c *call) vhostBody() (body, error) {
	b, err := c.body()
	if err != nil {
		return nil, err
	}
	inherit := func(key string, from body, name string) {
		if value, given := from[name]; given && b[key] == nil {
			b[key] = value
		}
	}
	inherit("default_queue_type", b, "defaultqueuetype")
	metadata, _ := b["metadata"].(map[string]any)
	for _, key := range []string{"description", "tags", "default_queue_type", "protected_from_deletion"} {
		inherit(key, metadata, key)
	}
	return c.declaration("description", "tags", "default_queue_type", "tracing", "protected_from_deletion",
		"delay_header", "trash_ms")
}

// applyTo changes s as the body says. As in RabbitMQ, an absent description, tags or default type is
// reset, and any other absent setting is kept.
func (b body) applyTo(s *fsm.VhostSettings, nodeType string) (err error) {
	if s.Description, err = b.text("description", ""); err != nil {
		return err
	}
	if s.Tags = nil; b["tags"] != nil {
		if s.Tags, err = b.tags(); err != nil {
			return err
		}
	}
	if s.DefaultQueueType, err = b.defaultQueueType(s.DefaultQueueType, cmp.Or(nodeType, "classic")); err != nil {
		return err
	}
	if s.DelayByExchange, err = b.delayByExchange(s.DelayByExchange); err != nil {
		return err
	}
	if s.Tracing, err = b.flagOr("tracing", s.Tracing); err != nil {
		return err
	}
	s.Protected, err = b.flagOr("protected_from_deletion", s.Protected)
	return err
}

func (b body) flagOr(name string, fallback bool) (bool, error) {
	if b[name] == nil {
		return fallback, nil
	}
	return b.flag(name)
}

func (b body) defaultQueueType(current, fallback string) (string, error) {
	if _, given := b["default_queue_type"]; !given && (current == "" || current == "classic") {
		return current, nil
	} else if !given {
		return fallback, nil
	}
	kind, err := b.keyword("default_queue_type", "")
	// GET shows a missing default as the fallback, so sending its answer back must not set one.
	echoed := kind == fallback && current == "" && b["cluster_state"] != nil
	if kind == "undefined" || echoed {
		kind = ""
	}
	return kind, err
}

func (b body) delayByExchange(current bool) (bool, error) {
	switch value, err := b.keyword("delay_header", ""); {
	case err != nil || b["delay_header"] == nil:
		return current, err
	case value != delayOnAnyExchange && value != delayOnDelayedExchanges:
		return false, badRequest("delay_header must be %s or %s, not %.60q",
			delayOnAnyExchange, delayOnDelayedExchanges, value)
	default:
		return value == delayOnDelayedExchanges, nil
	}
}

// protectVhost returns a handler that turns a vhost's protection from deletion on or off.
func protectVhost(protected bool) handler {
	return singleOptions.guard(func(c *call) error {
		return c.change(func(s *broker.Session) error {
			return s.UpdateVhostSettings(c.ctx, c.args[0], func(v *fsm.VhostSettings) { v.Protected = protected })
		})
	})
}

// explainProtection gives the refusal to delete a protected vhost RabbitMQ's status and a remedy.
func (c *call) explainProtection(v fsm.VhostInfo, err error) error {
	if err == nil || broker.AsError(err).Code != fsm.PreconditionFailed || !c.inspection.VhostSettings(v).Protected {
		return err
	}
	return &httpError{http.StatusPreconditionFailed, errorBody{"precondition_failed",
		asHTTPError(err).Reason + ": turn off protected_from_deletion first"}}
}
