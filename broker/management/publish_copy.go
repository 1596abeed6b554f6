package management

import (
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// JSON cannot express the types of headers, or properties that are not UTF-8. To publish an exact
// copy, a client therefore sends the encoded properties from a peek, and its changes separately.

// copiedProperties returns "encoded_properties" with the changes in "patch". That has the form of
// "properties", and removes a property or a header with null.
func (b body) copiedProperties() ([]byte, error) {
	if b["properties"] != nil {
		return nil, badRequest("give either properties or encoded_properties; changes to the latter belong in patch")
	}
	text, err := b.text("encoded_properties", "")
	if err != nil {
		return nil, err
	}
	var p amqp091.PropertyBytes
	if p, err = base64.StdEncoding.DecodeString(text); err == nil {
		err = p.Check()
	}
	if err != nil {
		return nil, badRequest("encoded_properties is not valid: %v", err)
	}
	patch, err := b.nested("patch")
	if err != nil {
		return nil, err
	}
	var changes amqp091.PropertyBytes
	if changes, err = patch.messageProperties(); err != nil {
		return nil, err
	}
	for property, name := range propertyNames {
		if _, given := patch[name]; !given {
			continue
		}
		value, found := changes.Value(property)
		if found && property == amqp091.PropertyHeaders {
			value = patchHeaders(p.Headers(), value)
		}
		p = p.AppendWith(nil, property, value)
	}
	return p, checkCopy(p)
}

// checkCopy applies the limits of messageProperties.
func checkCopy(p amqp091.PropertyBytes) error {
	replyTo, _ := p.Value(amqp091.PropertyReplyTo)
	switch {
	case len(p) > native.MaxPropertyBytes:
		return errLargeProperties
	case !fsm.ValidExpiration(p):
		return badRequest("the expiration in encoded_properties is not valid; change or remove it")
	case string(replyTo) == broker.ReplyQueue:
		return badRequest("reply_to %s needs a consumer on the same AMQP channel; name a queue", replyTo)
	}
	return nil
}

// patchHeaders returns the headers that changes does not name, followed by the changes that have a
// value. It returns nil if there are none.
func patchHeaders(headers, changes amqp091.Table) (patched []byte) {
	changed := map[string]bool{}
	for name := range changes.All() {
		changed[string(name)] = true
	}
	for name, v := range headers.All() {
		if !changed[string(name)] {
			patched = appendHeader(patched, name, v)
		}
	}
	for name, v := range changes.All() {
		if v.Tag != 'V' {
			patched = appendHeader(patched, name, v)
		}
	}
	return patched
}

func appendHeader(table, name []byte, v amqp091.Value) []byte {
	table = append(append(append(table, byte(len(name))), name...), v.Tag)
	if strings.IndexByte("SxAF", v.Tag) >= 0 { // the types with a length
		table = binary.BigEndian.AppendUint32(table, uint32(len(v.Raw)))
	}
	return append(table, v.Raw...)
}
