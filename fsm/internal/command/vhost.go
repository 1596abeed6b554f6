package command

import (
	"slices"
	"unicode/utf8"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// PutVhost creates a virtual host. It also succeeds if the virtual host already exists.
type PutVhost struct{ Name string }

func (PutVhost) opcode() Opcode { return OpPutVhost }

func (c PutVhost) appendTo(b []byte) []byte { return wire.AppendString(wire.AppendArray(b, 1), c.Name) }

func decodePutVhost(d *Decoder) Command {
	d.ExpectArray(1)
	return &PutVhost{Name: d.Str()}
}

// CreateVhost is like PutVhost, but also sets up a vhost that it creates. If a command of Setup is
// refused, the vhost is not created.
type CreateVhost struct {
	Name  string
	Setup []Command // PutLimit, PutPolicy and PutPermission, whose field Vhost is ignored
}

func (CreateVhost) opcode() Opcode { return OpCreateVhost }

func (c CreateVhost) appendTo(b []byte) []byte {
	b = wire.AppendArray(wire.AppendString(wire.AppendArray(b, 2), c.Name), len(c.Setup))
	for _, step := range c.Setup {
		b = Append(b, step)
	}
	return b
}

func decodeCreateVhost(d *Decoder) Command {
	d.ExpectArray(2)
	c := &CreateVhost{Name: d.Str()}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		switch op := Opcode(d.Byte()); op {
		case OpPutLimit, OpPutPolicy, OpPutPermission:
			c.Setup = append(c.Setup, opcodes[op].decode(d))
		default:
			d.Fail()
		}
	}
	return c
}

// DeleteVhost removes a virtual host and everything in it. It fails with NotFound if the virtual
// host does not exist.
type DeleteVhost struct{ Name string }

func (DeleteVhost) opcode() Opcode { return OpDeleteVhost }

func (c DeleteVhost) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.Name)
}

func decodeDeleteVhost(d *Decoder) Command {
	d.ExpectArray(1)
	return &DeleteVhost{Name: d.Str()}
}

// Limits of a vhost's settings.
const (
	MaxDescriptionBytes = 4096
	MaxVhostTags        = 32
)

// VhostSettings are the properties of a vhost other than its name and limits. A new vhost has the
// zero value.
type VhostSettings struct {
	Description string
	Tags        []string
	// DefaultQueueType is the x-queue-type of queues that are declared without one: "classic",
	// "quorum", "stream" or "" for none.
	DefaultQueueType string
	// DelayByExchange restricts the x-delay header to x-delayed-message exchanges.
	DelayByExchange bool
	// Protected makes DeleteVhost fail.
	Protected bool
	// Tracing is stored for RabbitMQ's tools, and has no effect.
	Tracing bool
}

// Equal reports whether two settings are the same, including the order of their tags.
func (v VhostSettings) Equal(other VhostSettings) bool {
	return v.Description == other.Description && slices.Equal(v.Tags, other.Tags) &&
		v.DefaultQueueType == other.DefaultQueueType && v.DelayByExchange == other.DelayByExchange &&
		v.Protected == other.Protected && v.Tracing == other.Tracing
}

// Check returns the refusal that PutVhostSettings would get for invalid settings.
func (v VhostSettings) Check() Result {
	switch {
	case len(v.Description) > MaxDescriptionBytes:
		return Refuse(PreconditionFailed, "a vhost's description must be at most %d bytes long, not %d",
			MaxDescriptionBytes, len(v.Description))
	case !utf8.ValidString(v.Description):
		return Refuse(PreconditionFailed, "a vhost's description must be valid UTF-8")
	case len(v.Tags) > MaxVhostTags:
		return Refuse(PreconditionFailed, "a vhost may have at most %d tags, not %d", MaxVhostTags, len(v.Tags))
	case !slices.Contains([]string{"", "classic", "quorum", "stream"}, v.DefaultQueueType):
		return Refuse(PreconditionFailed, "unsupported default queue type %.40q: use classic, quorum or stream",
			v.DefaultQueueType)
	}
	return CheckTags(v.Tags)
}

// PutVhostSettings replaces all settings of a vhost. Existing queues and delayed messages are not
// affected. It needs feature level 3.
type PutVhostSettings struct {
	Vhost    uint64
	Settings VhostSettings
}

func (PutVhostSettings) opcode() Opcode { return OpPutVhostSettings }

func (c PutVhostSettings) appendTo(b []byte) []byte {
	v := &c.Settings
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), v.Description)
	b = wire.AppendString(appendStrings(wire.AppendArray(b, len(v.Tags)), v.Tags...), v.DefaultQueueType)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, v.DelayByExchange), v.Protected), v.Tracing)
}

func decodePutVhostSettings(d *Decoder) Command {
	d.ExpectArray(7)
	return &PutVhostSettings{Vhost: d.Uint(), Settings: VhostSettings{Description: d.Str(), Tags: d.tags(),
		DefaultQueueType: d.Str(), DelayByExchange: d.Bool(), Protected: d.Bool(), Tracing: d.Bool()}}
}

// PutLimit sets a limit of a vhost (see fsm.VhostLimitNames) or, if Vhost is 0, of a user
// (max-connections, max-channels, max-publish-rate). A negative Value removes the limit. Resources
// that already exceed it are kept.
//
// max-bytes limits the total size of the bodies in the vhost's queues. max-publish-rate is in
// messages per second, must be at least 1, and is enforced by the leader. The command fails with
// NotFound for a missing vhost and with PreconditionFailed for an unknown limit.
type PutLimit struct {
	Vhost uint64
	User  string
	Name  string
	Value int64
}

func (PutLimit) opcode() Opcode { return OpPutLimit }

func (c PutLimit) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(wire.AppendString(wire.AppendUint(wire.AppendArray(b, 4), c.Vhost), c.User),
		c.Name), uint64(c.Value))
}

func decodePutLimit(d *Decoder) Command {
	d.ExpectArray(4)
	return &PutLimit{Vhost: d.Uint(), User: d.Str(), Name: d.Str(), Value: int64(d.Uint())}
}
