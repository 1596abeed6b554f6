package native

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// check validates a request without consulting the broker's state. It rejects names and keys that
// AMQP 0-9-1 cannot represent, malformed argument tables, and bodies too large for one frame.
func check(f native.Frame) error {
	switch f := f.(type) {
	case *native.ExchangeDeclare:
		return cmp.Or(checkNames(f.Name, f.Kind), checkArguments(f.Arguments))
	case *native.ExchangeDelete:
		return checkNames(f.Name)
	case *native.QueueDeclare:
		return cmp.Or(checkNames(f.Name), checkArguments(f.Arguments))
	case *native.QueueDelete:
		return checkNames(f.Name)
	case *native.Purge:
		return checkNames(f.Name)
	case *native.Bind:
		return checkBinding(&f.Binding)
	case *native.Unbind:
		return checkBinding(&f.Binding)
	case *native.Consume:
		return cmp.Or(checkNames(f.Queue), checkString("consumer tag", f.ConsumerTag), checkArguments(f.Arguments))
	case *native.ReleasingCancel:
		return checkString("consumer tag", f.ConsumerTag)
	case *native.ConsumerQos:
		return checkString("consumer tag", f.ConsumerTag)
	case *native.Get:
		return checkNames(f.Queue)
	case *native.Peek:
		return checkNames(f.Queue)
	case *native.Move:
		return cmp.Or(checkNames(f.Queue, f.To), checkString("routing key", f.RoutingKey))
	case *native.PolicyPut:
		return cmp.Or(checkNames(f.Name), checkString("apply-to", f.ApplyTo), checkArguments(f.Definition))
	case *native.PolicyDelete:
		return checkNames(f.Name)
	case *native.LimitPut:
		return checkNames(f.User, f.Name)
	case *native.VhostPut:
		return checkNames(f.Name)
	case *native.VhostDelete:
		return checkNames(f.Name)
	case *native.BodyPart:
		return checkInlineSize("body part", f.Bytes)
	case *native.Tx:
		for i := range f.Operations {
			if o := &f.Operations[i]; o.Kind == native.TypePublish {
				if err := checkPublish(o.Exchange, o.RoutingKey, o.Properties, o.Body, o.Upload); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func checkBinding(b *native.Binding) error {
	return cmp.Or(checkNames(b.Destination, b.Exchange), checkString("binding key", b.BindingKey), checkArguments(b.Arguments))
}

// checkPublish validates a publish. It is on the hot path and does not allocate for a valid
// message.
func checkPublish(exchange, routingKey string, properties, body []byte, upload uint64) error {
	if err := checkNames(exchange); err != nil {
		return err
	}
	if err := checkString("routing key", routingKey); err != nil {
		return err
	}
	if len(properties) > native.MaxPropertyBytes {
		return refusal(native.ContentTooLarge, "CONTENT_TOO_LARGE - message properties of %d bytes exceed the limit of %d; move large values into the body", len(properties), native.MaxPropertyBytes)
	}
	if err := native.CheckProperties(properties); err != nil {
		return refusal(native.SyntaxError, "SYNTAX_ERROR - %v", err)
	}
	if !fsm.ValidExpiration(properties) {
		return refusal(native.PreconditionFailed, "PRECONDITION_FAILED - expiration must be a number of milliseconds in decimal digits, at most ten years")
	}
	switch reply := broker.IsReply(exchange, routingKey); {
	case reply && upload != 0: // a body sent in parts goes through the Raft log, which direct replies bypass
		return refusal(native.ContentTooLarge, "CONTENT_TOO_LARGE - a direct reply cannot be sent in parts; send it in one frame")
	case reply:
		return nil
	}
	return checkInlineSize("message body", body)
}

// checkNames validates object names. Line breaks are rejected because the AMQP front end strips
// them, so AMQP clients could not refer to such an object.
func checkNames(list ...string) error {
	for _, name := range list {
		if err := checkString("name", name); err != nil {
			return err
		}
		if strings.ContainsAny(name, "\r\n") {
			return refusal(native.PreconditionFailed, "PRECONDITION_FAILED - name must not contain line breaks: %q", clip(name))
		}
	}
	return nil
}

func checkString(field, s string) error {
	if len(s) > fsm.MaxNameBytes {
		return refusal(native.PreconditionFailed, "PRECONDITION_FAILED - %s must be at most %d bytes, got %d", field, fsm.MaxNameBytes, len(s))
	}
	if !utf8.ValidString(s) {
		return refusal(native.PreconditionFailed, "PRECONDITION_FAILED - %s must be valid UTF-8: %q", field, clip(s))
	}
	return nil
}

func checkArguments(table []byte) error {
	if err := native.CheckTable(table); err != nil {
		return refusal(native.SyntaxError, "SYNTAX_ERROR - invalid arguments: %v", err)
	}
	return nil
}

func checkInlineSize(field string, body []byte) error {
	if len(body) > native.MaxInlineBody {
		return refusal(native.ContentTooLarge, "CONTENT_TOO_LARGE - %s of %d bytes exceeds the limit of %d per frame; send a larger body in parts", field, len(body), native.MaxInlineBody)
	}
	return nil
}

func refusal(code native.Code, format string, args ...any) error {
	return &broker.Error{Code: fsm.Code(code), Message: fmt.Sprintf(format, args...)}
}

// clip truncates client-supplied text to 64 bytes for use in a response.
func clip(s string) string { return clipTo(s, 64) }

func clipTo(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n], "")
}
