package arguments

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/hops"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// RoutingType returns the type by which an exchange routes.
func RoutingType(kind string, arguments []table.Field) string {
	if f := table.Find(arguments, "x-delayed-type"); f != nil && kind == route.DelayedMessage {
		return string(f.Value)
	}
	return kind
}

// CheckExchangeType refuses a type that is unknown or that the feature level does not allow.
func CheckExchangeType(kind string, level uint16) command.Result {
	var required uint16
	switch kind {
	case route.Direct, route.Fanout, route.Topic, route.Headers, route.DelayedMessage:
	case route.ConsistentHash, route.ModulusHash, route.Deduplicating:
		required = feature.PluginExchanges
	case route.LocalRandom:
		required = feature.AMQP10
	case route.Federating:
		required = feature.Federation
	case route.Random:
		if level >= feature.RandomExchange {
			break
		}
		fallthrough // the refusal must equal that of a node that does not know the type
	default:
		return command.Refuse(command.CommandInvalid, "unknown exchange type '%s'", kind)
	}
	if level < required {
		return command.Refuse(command.CommandInvalid, "exchange type '%s' needs feature level %d, but the cluster is at level %d: "+
			"upgrade every node and unset --max-feature-level", kind, required, level)
	}
	return command.Result{}
}

// CheckNewExchange validates the arguments of an exchange that does not exist.
func CheckNewExchange(c *command.PutExchange, vhost string, level uint16) command.Result {
	fields, _ := table.Parse(c.Arguments, nil)
	alternate := table.Find(fields, "alternate-exchange")
	if alternate != nil && alternate.Tag != 'S' {
		return command.Invalid(
			"invalid type '%s' for arg 'alternate-exchange' in exchange '%s' in vhost '%s'", alternate.TypeName(), c.Name, vhost)
	}
	if r := checkExchangeArguments(c.Type, fields, level); r.Code != command.OK {
		return r
	}
	for i := range deduplicationArguments {
		a := &deduplicationArguments[i]
		if f := table.Find(fields, a.name); f != nil {
			if reason := a.validate(f, fields); reason != "" {
				return command.Invalid("invalid arg '%s' for exchange '%s' in vhost '%s': %s",
					a.name, c.Name, vhost, reason)
			}
		}
	}
	return command.Result{}
}

// checkExchangeArguments validates the arguments of a new exchange that depend on its type.
func checkExchangeArguments(kind string, arguments []table.Field, level uint16) command.Result {
	if r := checkDelayedType(kind, arguments, level); r.Code != command.OK {
		return r
	}
	switch RoutingType(kind, arguments) {
	case route.ConsistentHash:
		return route.CheckHashArguments(arguments)
	case route.Deduplicating:
		return checkCacheArguments(arguments)
	case route.Federating:
		if _, ok := hops.Parse(arguments); !ok {
			return command.Invalid("an exchange of type '%s' needs the integer argument 'x-max-hops'", route.Federating)
		}
	}
	return command.Result{}
}

// checkDelayedType validates the x-delayed-type argument of an x-delayed-message exchange. The
// error texts match those of RabbitMQ's plugin.
func checkDelayedType(kind string, arguments []table.Field, level uint16) command.Result {
	if kind != route.DelayedMessage {
		return command.Result{}
	}
	f := table.Find(arguments, "x-delayed-type")
	if f == nil || f.Tag != 'S' && f.Tag != 'x' {
		return command.Invalid("Invalid argument, 'x-delayed-type' must be an existing exchange type")
	}
	if string(f.Value) == route.DelayedMessage {
		return command.Invalid("Invalid argument, 'x-delayed-message' can't be used for 'x-delayed-type'")
	}
	return CheckExchangeType(string(f.Value), level)
}

// exchangeArguments lists the arguments that must match when an exchange is redeclared.
var exchangeArguments = []string{"alternate-exchange", "x-deduplication-header", "x-deduplication-window", "x-deduplication-size"}

// CheckEquivalentExchange refuses arguments that differ from those of an existing exchange of the
// same type.
func CheckEquivalentExchange(c *command.PutExchange, vhost string, existing []byte) command.Result {
	fields, _ := table.Parse(c.Arguments, nil)
	current, _ := table.Parse(existing, nil)
	compared := exchangeArguments
	if c.Type == route.DelayedMessage {
		compared = append([]string{"x-delayed-type"}, compared...)
	}
	if RoutingType(c.Type, current) == route.Federating {
		compared = append([]string{"x-max-hops"}, compared...)
	}
	for _, name := range compared {
		if f, was := table.Find(fields, name), table.Find(current, name); !sameArgument(f, was) {
			received, present := table.DescribeBoth(f, was)
			return Inequivalent(name, "exchange", c.Name, vhost, received, present)
		}
	}
	return command.Result{}
}
