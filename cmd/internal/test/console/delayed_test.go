//go:build browser

package console

import "testing"

func TestExchangeListsDelayedMessages(t *testing.T) {
	c := startCluster(t, 1)
	for _, body := range []string{"first version", "second version"} {
		c.api("POST", "exchanges/%2F/amq.default/publish", `{"routing_key":"reminders","payload":"`+body+
			`","payload_encoding":"string","properties":{"headers":{"x-delay":86400000,"x-delay-id":"call-ann"}}}`)
	}
	b := c.open(0)
	b.visit("#/exchanges/%2F/amq.default")
	b.see("Delayed messages", "reminders", "call-ann", "second version")
	c.api("POST", "exchanges/%2F/amq.default/delayed/delete", "")
	b.click("Refresh")
	b.see("No delayed messages to show")
}
