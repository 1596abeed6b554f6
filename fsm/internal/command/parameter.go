package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// PutParameter creates or replaces a parameter. Result.Created is true if it is new. A global
// parameter has Vhost 0 and an empty Component; any other parameter needs both.
type PutParameter struct {
	Vhost                  uint64
	Component, Name, Value string
}

func (PutParameter) opcode() Opcode { return OpPutParameter }

func (c PutParameter) appendTo(b []byte) []byte {
	return appendStrings(wire.AppendUint(wire.AppendArray(b, 4), c.Vhost), c.Component, c.Name, c.Value)
}

func decodePutParameter(d *Decoder) Command {
	d.ExpectArray(4)
	return &PutParameter{Vhost: d.Uint(), Component: d.Str(), Name: d.Str(), Value: d.Str()}
}

// DeleteParameter removes a parameter. It fails with NotFound if the parameter does not exist, or
// if IfValue is neither empty nor its value.
type DeleteParameter struct {
	Vhost                    uint64
	Component, Name, IfValue string
}

func (DeleteParameter) opcode() Opcode { return OpDeleteParameter }

func (c DeleteParameter) appendTo(b []byte) []byte {
	return appendStrings(wire.AppendUint(wire.AppendArray(b, 4), c.Vhost), c.Component, c.Name, c.IfValue)
}

func decodeDeleteParameter(d *Decoder) Command {
	d.ExpectArray(4)
	return &DeleteParameter{Vhost: d.Uint(), Component: d.Str(), Name: d.Str(), IfValue: d.Str()}
}
