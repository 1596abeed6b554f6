//go:build browser

package console

import (
	"net/url"
	"testing"
)

func TestPolicyEffectsAndCombinedPoliciesAreShown(t *testing.T) {
	const queue = "jobs<b>é</b>"
	c := startCluster(t, 1)
	c.api("PUT", "queues/%2F/"+url.PathEscape(queue), `{"durable":true,"arguments":{"x-max-length":50}}`)
	c.api("PUT", "policies/%2F/retries", `{"pattern":"^jobs","definition":{"dead-letter-exchange":"amq.topic"}}`)
	c.api("PUT", "policies/%2F/unused", `{"pattern":"^jobs","definition":{"expires":900000}}`)
	b := c.open(0)

	b.visit("#/policies")
	b.click("Add policy")
	b.fill("Name", "fair")
	b.fill("Pattern", "^jobs")
	b.click("Fair key")
	b.fill("Value", "tenant")
	b.submit("Add")
	b.see(`fair-key has no effect on queue "` + queue + `": the queue has a length limit`)
	b.capture("policy-effects")

	b.visit("#/queues/%2F/" + url.PathEscape(queue))
	b.see("fair, retries", "Matching but displaced", "unused", "Ignored keys", "the queue has a length limit")
	b.capture("combined-policies")

	b.visit("#/policies")
	b.click("Delete policy retries in /")
	b.submit("Delete")
	b.see(`policy "retries" no longer gives dead-letter-exchange=amq.topic`, `policy "unused" now gives expires=900000`)
}
