package cli

import (
	"context"
	"encoding/json"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

type set struct {
	Limit  setLimit  `cmd:"" help:"Set a resource limit on a virtual host or user."`
	Policy setPolicy `cmd:"" help:"Create or replace a policy, which configures matching queues and exchanges."`
	Vhost  setVhost  `cmd:"" help:"Create a virtual host or change its settings. Settings without a flag keep their values."`

	User            setUser            `cmd:"" help:"Create a user, or change its password or tags."`
	Permission      setPermission      `cmd:"" help:"Set which queues and exchanges a user may configure, write to and read in the virtual host. Each permission is a regular expression, which matches anywhere in a name unless anchored."`
	TopicPermission setTopicPermission `cmd:"" help:"Restrict the routing keys that a user may use with a topic exchange."`
}

type setPolicy struct {
	adminTarget
	Name     string            `arg:"" help:"Policy name."`
	Pattern  string            `arg:"" help:"Unanchored regular expression for queue and exchange names."`
	Settings map[string]string `arg:"" mapsep:"none" placeholder:"KEY=VALUE" help:"Arguments to apply, without the x- prefix, such as message-ttl=60000."`
	ApplyTo  string            `default:"all" enum:"all,queues,classic_queues,quorum_queues,streams,exchanges" help:"Objects the policy applies to: all, queues, classic_queues, quorum_queues, streams or exchanges."`
	Priority int64             `placeholder:"N" help:"Policy priority. The highest-priority matching policy applies."`
	Operator bool              `help:"Set an operator policy, which caps ordinary policies and queue arguments."`
	Yes      bool              `help:"Do not ask before removing queued messages or ending dead-lettering."`
}

// Run sets the policy.
func (s *setPolicy) Run(ctx context.Context, std Streams) error {
	settings := policyDefinition(s.Settings)
	encoded, err := native.EncodeTable(nil, settings.table)
	if err != nil {
		return err
	}
	change := policyChange{name: s.Name, operator: s.Operator, yes: s.Yes, Pattern: s.Pattern, ApplyTo: s.ApplyTo, Priority: s.Priority}
	change.Definition, _ = json.Marshal(settings.table) // the broker refuses what JSON cannot hold
	return s.changePolicy(ctx, std, change, func(ctx context.Context, conn *client.Connection) error {
		ch, err := conn.Channel(ctx)
		if err != nil {
			return err
		}
		list := conn.Policies
		if s.Operator {
			list = conn.OperatorPolicies
		}
		before := findRow(ctx, list, s.Name, func(r native.PolicyRow) bool {
			return r.Name == s.Name && r.Pattern == s.Pattern && r.ApplyTo == s.ApplyTo && r.Priority == s.Priority &&
				argumentText(r.Definition) == argumentText(encoded)
		})
		err = conn.PutPolicy(ctx, client.Policy{Name: s.Name, Operator: s.Operator, Pattern: s.Pattern, ApplyTo: s.ApplyTo, Priority: s.Priority,
			Definition: settings.table})
		if err := settings.explain(err, std.Err); err != nil {
			return err
		}
		warnAll(std.Err, append(fsm.PolicyWarnings(encoded), declared(ctx, ch, settings.table).PolicyWarnings(s.ApplyTo)...))
		s.checkFederationKey(ctx, std, encoded)
		noteIfPresent(std.Err, before, "the policy already has these settings")
		return printLine(std.Out, "set policy %s", s.Name)
	})
}

type deletePolicy struct {
	adminTarget
	Name     string `arg:"" help:"Policy name."`
	Operator bool   `help:"Delete an operator policy."`
	Yes      bool   `help:"Do not ask before removing queued messages or ending dead-lettering."`
}

// Run deletes the policy.
func (d *deletePolicy) Run(ctx context.Context, std Streams) error {
	change := policyChange{name: d.Name, operator: d.Operator, yes: d.Yes, Delete: true}
	return d.changePolicy(ctx, std, change, func(ctx context.Context, conn *client.Connection) error {
		if err := conn.DeletePolicy(ctx, d.Operator, d.Name); err != nil {
			return err
		}
		return printLine(std.Out, "deleted policy %s", d.Name)
	})
}

type listPolicies struct {
	listFlags
	Operator bool `help:"List operator policies instead of ordinary ones."`
}

// policyRow is a policy with its definition decoded for JSON output.
type policyRow struct {
	native.PolicyRow
	Definition map[string]any `json:"definition"`
}

// Run lists policies.
func (l *listPolicies) Run(ctx context.Context, std Streams) error {
	fetch := (*client.Connection).Policies
	if l.Operator {
		fetch = (*client.Connection).OperatorPolicies
	}
	return printRows(ctx, &l.listFlags, std.Out, func(conn *client.Connection, ctx context.Context, filter string) (list []policyRow, err error) {
		got, err := fetch(conn, ctx, filter)
		for _, r := range got {
			definition, err := native.DecodeTable(r.Definition)
			if err != nil {
				return nil, err
			}
			list = append(list, policyRow{r, definition})
		}
		return list, err
	}, []string{"NAME", "PATTERN", "APPLY-TO", "PRIORITY", "DEFINITION"}, func(r policyRow) []any {
		return []any{r.Name, r.Pattern, r.ApplyTo, r.Priority, argumentText(r.PolicyRow.Definition)}
	})
}
