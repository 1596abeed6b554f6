package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/native"
)

var errNoPrediction = errors.New("the leader's release does not predict lost messages")

// policyChange is the body of a request for a preview.
type policyChange struct {
	Delete     bool            `json:"delete,omitempty"`
	Pattern    string          `json:"pattern"`
	ApplyTo    string          `json:"apply-to,omitempty"`
	Priority   int64           `json:"priority"`
	Definition json.RawMessage `json:"definition,omitempty"`

	name          string
	operator, yes bool
}

// changePolicy calls apply once the user has confirmed what the change loses, and prints its other effects
// if it succeeds. apply uses the native protocol, so only the preview depends on the management API.
func (t *adminTarget) changePolicy(ctx context.Context, std Streams, change policyChange, apply requestFunc) error {
	return t.withConnection(ctx, func(conn *client.Connection) error {
		losses, effects := t.previewPolicy(ctx, conn, change)
		task := "set policy " + change.name
		if change.Delete {
			task = "delete policy " + change.name
		}
		if err := confirmLosses(ctx, std, losses, change.yes, task); err != nil {
			return err
		}
		err := t.timed(ctx, conn, apply)
		if err == nil {
			warnAll(std.Err, effects)
		}
		return err
	})
}

// previewPolicy returns what the user must confirm, and the other effects of a change.
func (t *adminTarget) previewPolicy(ctx context.Context, conn *client.Connection, change policyChange) (losses, effects []string) {
	resource := "policies"
	if change.operator {
		resource = "operator-policies"
	}
	t.tag = "policymaker"
	var preview struct{ Losses, Warnings []string }
	err := t.askForPreview(ctx, change.yes, adminapi.Path(resource, t.Vhost, change.name, "preview"), change, &preview)
	switch status := adminapi.Status(err); {
	case status == http.StatusNotFound, status == http.StatusBadRequest && !strings.HasPrefix(err.Error(), tlsRequired):
		return nil, nil // the change itself is refused for the same reason
	case err == nil && preview.Losses != nil:
		return preview.Losses, preview.Warnings
	case err == nil:
		err = errNoPrediction
	}
	unchecked := []string{"the effect on queues was not checked: " + err.Error()}
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	if change.mayLose(ctx, conn) {
		return unchecked, preview.Warnings
	}
	return nil, append(preview.Warnings, unchecked...)
}

// mayLose reports whether the new policy, or one that could gain or lose a queue through the change, has a
// key that limits, expires or dead-letters messages.
func (c *policyChange) mayLose(ctx context.Context, conn *client.Connection) bool {
	matters := func(definition map[string]any) bool {
		return slices.ContainsFunc([]string{"max-length", "max-length-bytes", "max-age", "overflow", "expires",
			"dead-letter-exchange", "dead-letter-strategy"}, func(key string) bool { return definition[key] != nil })
	}
	var own map[string]any
	_ = json.Unmarshal(c.Definition, &own) // a deletion has none
	list := conn.Policies
	if c.operator {
		list = conn.OperatorPolicies
	}
	return matters(own) || absent != findRow(ctx, list, "", func(r native.PolicyRow) bool {
		definition, err := native.DecodeTable(r.Definition)
		return err != nil || matters(definition)
	})
}

// queuePolicies holds the fields of policyColumns.
type queuePolicies struct {
	Policies  []string
	Operator  string            `json:"operator_policy"`
	Displaced []string          `json:"displaced_policies"`
	Ignored   map[string]string `json:"ignored_policy_keys"`
}

const policyColumns = "policies,operator_policy,displaced_policies,ignored_policy_keys"

// printPolicies says where a queue's settings come from, and which do not act on it.
func (q *queuePolicies) printPolicies(out io.Writer) error {
	var sources, lines []string
	for _, name := range q.Policies {
		sources = append(sources, "policy "+name)
	}
	if q.Operator != "" {
		sources = append(sources, "operator policy "+q.Operator)
	}
	if len(sources) > 0 && q.Policies != nil { // older releases do not list the policies
		lines = append(lines, "set by: "+strings.Join(sources, ", "))
	}
	if len(q.Displaced) > 0 {
		lines = append(lines, "matching but displaced: "+strings.Join(q.Displaced, ", "))
	}
	for _, key := range slices.Sorted(maps.Keys(q.Ignored)) {
		lines = append(lines, "ignored: "+key+", because "+q.Ignored[key])
	}
	for _, line := range lines {
		if err := printLine(out, "%s", line); err != nil {
			return err
		}
	}
	return nil
}
