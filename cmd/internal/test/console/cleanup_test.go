//go:build browser

package console

import (
	"fmt"
	"strings"
	"testing"
)

func TestOperatorChangesMatchingQueues(t *testing.T) {
	c := startCluster(t, 1)
	for _, name := range []string{"tmp." + markup, "tmp.again", "tmp.full", "orders"} {
		c.api("PUT", "queues/%2F/"+segment(name), `{"durable":true}`)
	}
	for _, key := range []string{"tmp.full", "orders"} {
		c.api("POST", "exchanges/%2F/amq.default/publish",
			fmt.Sprintf(`{"properties":{},"routing_key":%q,"payload":"x","payload_encoding":"string"}`, key))
	}
	expectQueues := func(columns, want string) {
		t.Helper()
		if got := strings.TrimSpace(c.api("GET", "queues?sort=name&columns="+columns, "")); got != want {
			t.Fatalf("got the queues %s, want %s", got, want)
		}
	}
	b := c.open(0)
	b.visit("#/queues")
	b.click("Change matching queues")
	b.see("To purge or delete queues, first search for them.", "Pause 4 queues")
	b.until(`() => document.querySelector('dialog select').length === 2`)
	b.submit("Cancel")

	c.api("PUT", "policies/%2F/short", `{"pattern":"^tmp.full","definition":{"max-length":50}}`)
	b.visit("#/queues/%2F/tmp.full")
	b.click("Pause")
	b.see("The queue has a length limit of 50")
	b.submit("Cancel")

	b.visit("#/queues?search=tmp.")
	b.click("Change matching queues")
	b.see("still applies to 1 queue", "a length limit of 50")
	b.submit("Pause 3 queues")
	expectQueues("state", `[{"state":"running"},{"state":"paused"},{"state":"paused"},{"state":"paused"}]`)
	b.click("Change matching queues")
	b.choose("Action", "Resume")
	b.submit("Resume 3 queues")

	b.click("Change matching queues")
	b.choose("Action", "Purge")
	b.see("Queues 3 Ready messages 1", "tmp."+markup)
	b.click("Purge 3 queues")
	b.see("Type 3 to confirm.")
	b.fill("Type the number of queues to confirm", "3")
	c.api("POST", "exchanges/%2F/amq.default/publish",
		`{"properties":{},"routing_key":"tmp.full","payload":"newer","payload_encoding":"string"}`)
	b.submit("Purge 3 queues")
	b.see("Kept 1 newer message. You can restore the messages; see the trash.")
	expectQueues("messages", `[{"messages":1},{"messages":0},{"messages":0},{"messages":1}]`)
	c.api("DELETE", "queues/%2F/tmp.full/contents", "")

	b.click("Change matching queues")
	b.choose("Action", "Delete")
	b.fill("Type the number of queues to confirm", "3")
	b.checkLayouts("matching-preview")
	c.api("DELETE", "queues/%2F/tmp.again", "")
	c.api("PUT", "queues/%2F/tmp.again", `{"durable":true}`)
	c.api("PUT", "queues/%2F/tmp.new", `{"durable":true}`)
	b.expectStatus(400)
	b.click("Delete 3 queues")
	b.see("Deleted 2 of 3 queues.", "deleted and declared again")
	b.checkLayouts("matching-failures")
	expectQueues("name", `[{"name":"orders"},{"name":"tmp.again"},{"name":"tmp.new"}]`)
}
