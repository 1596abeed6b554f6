package amqp10

import (
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/expression"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// argumentFilters maps the descriptors of filters to the consumer arguments that they set.
var argumentFilters = map[string]string{
	"rabbitmq:stream-offset-spec":      streamarg.OffsetName,
	"rabbitmq:stream-filter":           streamarg.FilterName,
	"rabbitmq:stream-match-unfiltered": streamarg.MatchUnfilteredName,
	"warren:stream-cursor":             streamarg.CursorName,
}

// The descriptors of a JMS selector.
const (
	selectorCode = 0x468c_0000_0004
	selectorName = "apache.org:selector-filter:string"
)

// consumerArguments converts a source's filters and a link's properties. It also returns the filters
// that take effect.
func consumerArguments(filters, properties amqp10.Value) (arguments []byte, inEffect amqp10.Value, err error) {
	var known, expressions []amqp10.Value
	for key, filter := range filters.Pairs() {
		descriptor, content := filter.Unwrap()
		if descriptor == nil {
			descriptor = key
		}
		switch name := string(descriptor.Bytes()); {
		case name == selectorName || filter.Descriptor() == selectorCode:
			return nil, nil, amqp10.Errorf(amqp10.NotImplemented, "selectors are not supported; use a stream and amqp:sql-filter")
		case argumentFilters[name] != "":
			arguments = convert.AppendField(arguments, argumentFilters[name], content)
		case expression.IsFilter(filter):
			expressions = append(expressions, filter)
		default:
			continue
		}
		known = append(known, key, filter)
	}
	if expressions != nil {
		list := amqp10.List.Of(expressions...)
		if _, err = expression.Compile(list); err == nil {
			arguments, err = amqp091.AppendField(arguments, streamarg.ExpressionName, []byte(list))
		}
		if err != nil {
			return nil, nil, amqp10.Errorf(amqp10.InvalidField, "invalid filter: %v", err)
		}
	}
	if priority := properties.Lookup("rabbitmq:priority"); priority != nil {
		arguments = convert.AppendField(arguments, "x-priority", priority)
	}
	if known != nil {
		inEffect = amqp10.Map.Of(known...)
	}
	return arguments, inEffect, nil
}
