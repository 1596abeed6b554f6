package cli

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// policyChange is the body of a request for a preview.
type policyChange struct {
	Delete     bool            `json:"delete,omitempty"`
	Pattern    string          `json:"pattern"`
	ApplyTo    string          `json:"apply-to,omitempty"`
	Priority   int64           `json:"priority"`
	Definition json.RawMessage `json:"definition,omitempty"`
}

// changePolicy calls apply, and prints the effects of the change if it succeeds. apply uses the
// native protocol, so only the warnings depend on the management API.
func (t *adminTarget) changePolicy(ctx context.Context, std Streams, operator bool, name string, change policyChange,
	apply requestFunc) error {
	return t.withConnection(ctx, func(conn *client.Connection) error {
		effects := t.previewPolicy(ctx, operator, name, change)
		err := t.timed(ctx, conn, apply)
		if err == nil {
			warnAll(std.Err, effects)
		}
		return err
	})
}

func (t *adminTarget) previewPolicy(ctx context.Context, operator bool, name string, change policyChange) []string {
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	resource := "policies"
	if operator {
		resource = "operator-policies"
	}
	t.tag = "policymaker"
	var preview struct{ Warnings []string }
	api, err := t.admin(ctx)
	if err == nil {
		err = api.WithoutWaiting().Do(ctx, http.MethodPost, adminapi.Path(resource, t.Vhost, name, "preview"), change, &preview)
	}
	if err != nil && adminapi.Status(err) != http.StatusNotFound { // older releases lack the route
		return []string{"the effect on queues was not checked: " + err.Error()}
	}
	return preview.Warnings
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
