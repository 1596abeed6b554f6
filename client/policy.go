package client

import (
	"context"

	"github.com/warrenmq/warren/protocol/native"
)

// A Policy applies settings to the queues and exchanges whose names match a pattern.
type Policy struct {
	Name       string
	Operator   bool           // an operator policy, which caps other policies and arguments
	Pattern    string         // regular expression, with look-around; not anchored
	ApplyTo    string         // all (the default), queues, classic_queues, quorum_queues or exchanges
	Priority   int64          // among matching policies, the highest priority wins
	Definition map[string]any // the settings, such as message-ttl or max-length
}

// PutPolicy creates or replaces a policy in the connection's virtual host. It takes effect
// immediately, including on existing queues and exchanges.
func (c *Connection) PutPolicy(ctx context.Context, p Policy) error {
	definition, err := encodeSettings(p.Definition)
	if err != nil {
		return err
	}
	if p.ApplyTo == "" {
		p.ApplyTo = "all"
	}
	return c.change(ctx, &call{}, func(rid uint64) native.Frame {
		return &native.PolicyPut{Head: native.Head{RID: rid, Channel: controlChannel}, Operator: p.Operator, Name: p.Name, Pattern: p.Pattern,
			ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: definition}
	})
}

// DeletePolicy deletes the named policy or, if operator is true, the named operator policy. It
// returns [ErrNotFound] if the policy does not exist.
func (c *Connection) DeletePolicy(ctx context.Context, operator bool, name string) error {
	return c.change(ctx, &call{}, func(rid uint64) native.Frame {
		return &native.PolicyDelete{Head: native.Head{RID: rid, Channel: controlChannel}, Operator: operator, Name: name}
	})
}

// Policies lists the policies in the connection's virtual host whose name contains filter, in order
// of precedence.
func (c *Connection) Policies(ctx context.Context, filter string) ([]native.PolicyRow, error) {
	return list[native.PolicyRow](ctx, c, native.ListPolicies, filter)
}

// OperatorPolicies is like [Connection.Policies] but lists operator policies.
func (c *Connection) OperatorPolicies(ctx context.Context, filter string) ([]native.PolicyRow, error) {
	return list[native.PolicyRow](ctx, c, native.ListOperator, filter)
}
