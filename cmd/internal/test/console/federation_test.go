//go:build browser

package console

import "testing"

func TestFederation(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "vhosts/east", `{}`)
	c.api("PUT", "queues/%2F/orders", `{"durable":true}`)
	c.api("POST", "bindings/%2F/e/amq.fanout/q/orders", `{}`)
	upstream, row := "parameters/federation-upstream/%2F/"+segment(adminName), adminName+" in /"
	b := c.open(0)

	b.visit("#/federation")
	b.click("Add upstream")
	b.fill("Name", adminName)
	b.choose("Vhost", "/")
	b.fill("URI", "amqp://guest:guest@"+c.AMQP()[0]+"/east")
	b.submit("Add")
	b.see("No links", "No policy applies it", "guest:********@")
	b.click("Edit upstream " + row)
	b.click("Max hops")
	b.fill("Value", "2")
	b.capture("federation-edit")
	b.submit("Save")
	c.awaitAPI(upstream, `"max-hops":2,"uri":"amqp://guest:guest@`)

	c.api("PUT", "parameters/federation-upstream-set/%2F/sites", `{"value":[{"upstream":`+quote(adminName)+`}]}`)
	b.visit("#/policies")
	b.click("Add policy")
	b.fill("Name", "federated")
	b.choose("Vhost", "/")
	b.fill("Pattern", "fanout")
	b.choose("Applies to", "exchanges")
	b.click("Upstream set")
	b.fill("Value", "sites")
	b.submit("Add")
	c.awaitAPI("federation-links", `"status":"running"`)

	b.visit("#/routing?vhost=east&exchange=amq.fanout")
	b.click("Trace")
	b.see("federation-upstream", "gets the message")
	b.visit("#/routing?vhost=east&exchange=amq.fanout&headers=" + segment(`{"x-received-from":[{},{}]}`))
	b.see("hop limit or loop")

	b.visit("#/federation")
	b.see("Running", "upstream: "+adminName)
	b.seeNo("No policy applies it")
	b.capture("federation")
	b.click("Restart link of exchange amq.fanout to " + row)
	b.submit("Restart")
	b.click("Delete upstream set sites in /")
	b.submit("Delete")
	b.see("No links", "No upstream sets")
	b.click("Delete upstream " + row)
	b.submit("Delete")
	c.wantMissing(upstream)

	c.api("PUT", "parameters/federation-upstream/%2F/lost", `{"value":{"uri":"amqp://`+c.AMQP()[0]+`/missing"}}`)
	c.api("PUT", "parameters/federation-upstream-set/%2F/sites", `{"value":[{"upstream":"lost"}]}`)
	b.visit("#/")
	b.see(`to upstream "lost" is down`)
	b.click("Federation links")
	b.see("Add upstream")
}
