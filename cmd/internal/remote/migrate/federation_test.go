package migrate

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestUpstreamsAreCopiedOnRequest(t *testing.T) {
	from, to, o := startPair(t)
	from.put(`{"value": {"uri": "amqp://"}}`, "parameters", "federation-upstream", "/", "east")
	from.put(`{"value": [{"upstream": "east"}]}`, "parameters", "federation-upstream-set", "/", "sites")
	from.put(`{"pattern": "^none$", "definition": {"federation-upstream-set": "sites"}}`, "policies", "/", "p")
	plan, result := migrate(t, o)
	wantFinding(t, plan.Skipped, "--with-federation", `"sites"`)
	wantFinding(t, result.Warnings, "keeps receiving", `"east"`)

	o.DefinitionsOnly, o.WithFederation = true, true
	from.put(`{"name": "west"}`, "cluster-name")
	to.put(`{"name": "west"}`, "cluster-name")
	plan, _ = migrate(t, o)
	wantFinding(t, plan.Skipped, "would share queues", `"east"`)
	if to.get("policies", "/", "p") == nil || to.get("parameters", "federation-upstream", "/", "east") != nil {
		t.Error("want the policy without the upstream")
	}

	to.put(`{"name": "west-2"}`, "cluster-name")
	plan, result = migrate(t, o)
	wantFinding(t, plan.Differences, "delete them at the source", `"east"`)
	if n := result.Definitions["parameters"]; n.Created != 2 {
		t.Errorf("parameters: %+v, want the upstream and the set", n)
	}
}

func TestBacklogOfADownstreamIsLeft(t *testing.T) {
	from, to, o := startPair(t)
	const linked, unlinked = "federation: x -> north", "federation: x -> south"
	purpose := amqp.Table{"x-internal-purpose": "federation"}
	from.fill(linked, 3, purpose)
	from.fill(unlinked, 0, purpose)
	to.fill(linked, 0, purpose)
	plan, result := migrate(t, o)
	wantFinding(t, plan.Skipped, "second upstream", linked)
	wantFinding(t, result.Warnings, "no counterpart", unlinked)
	wantLeft(t, result, linked, 3, "downstream has not taken")
	if result.Complete || result.Moved > 0 || to.messages(unlinked) >= 0 {
		t.Errorf("want an incomplete migration that leaves the links alone, got %+v", result)
	}

	to.fill(unlinked, 0, purpose)
	_, err := from.channel("/").QueuePurge(linked, false)
	must(t, err)
	if _, result = migrate(t, o); !result.Complete || len(result.Warnings) > 0 {
		t.Errorf("with both downstreams linked and up to date: %+v", result)
	}
}
