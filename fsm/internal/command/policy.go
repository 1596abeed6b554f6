package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// PutPolicy creates or replaces a policy. The settings in Definition apply to all existing and
// future queues and exchanges of the vhost whose names match Pattern. If several policies match,
// the highest priority wins, then the first name. One operator policy applies in addition and caps
// the user policy. Definition is a field table of argument names without the "x-" prefix.
//
// From feature.CombinedPolicies on, a new user policy that has only keys of work queues competes
// only with others like it, and the winner is merged with the queue's ordinary policy.
//
// An invalid policy fails with PreconditionFailed. Result.Created is true if the name was new.
type PutPolicy struct {
	Vhost      uint64
	Operator   bool
	Name       string
	Pattern    string
	ApplyTo    string
	Priority   int64
	Definition []byte
}

func (PutPolicy) opcode() Opcode { return OpPutPolicy }

func (c PutPolicy) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), c.Operator), c.Name)
	b = wire.AppendUint(wire.AppendString(wire.AppendString(b, c.Pattern), c.ApplyTo), uint64(c.Priority))
	return wire.AppendBin(b, c.Definition)
}

func decodePutPolicy(d *Decoder) Command {
	d.ExpectArray(7)
	return &PutPolicy{Vhost: d.Uint(), Operator: d.Bool(), Name: d.Str(), Pattern: d.Str(), ApplyTo: d.Str(),
		Priority: int64(d.Uint()), Definition: d.Bin()}
}

// PutPolicies sets several policies of a vhost, or none if one is refused. Each queue and exchange goes
// directly from its old settings to its final ones. With a PutPolicy for each, it could get the limit of
// a third policy in between.
type PutPolicies struct {
	Vhost    uint64
	Policies []PutPolicy // their field Vhost is ignored
}

func (PutPolicies) opcode() Opcode { return OpPutPolicies }

func (c PutPolicies) appendTo(b []byte) []byte {
	b = wire.AppendArray(wire.AppendUint(wire.AppendArray(b, 2), c.Vhost), len(c.Policies))
	for _, p := range c.Policies {
		b = p.appendTo(b)
	}
	return b
}

func decodePutPolicies(d *Decoder) Command {
	d.ExpectArray(2)
	c := &PutPolicies{Vhost: d.Uint()}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		c.Policies = append(c.Policies, *decodePutPolicy(d).(*PutPolicy))
	}
	return c
}

// DeletePolicy removes a policy. It fails with NotFound if the policy does not exist.
type DeletePolicy struct {
	Vhost    uint64
	Operator bool
	Name     string
}

func (DeletePolicy) opcode() Opcode { return OpDeletePolicy }

func (c DeletePolicy) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 3), c.Vhost), c.Operator), c.Name)
}

func decodeDeletePolicy(d *Decoder) Command {
	d.ExpectArray(3)
	return &DeletePolicy{Vhost: d.Uint(), Operator: d.Bool(), Name: d.Str()}
}
