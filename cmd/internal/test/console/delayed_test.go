//go:build browser

package console

import "testing"

func TestExchangeListsDelayedMessages(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "exchanges/%2F/later", `{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`)
	for _, body := range []string{"first version", "second version"} {
		c.api("POST", "exchanges/%2F/later/publish", `{"routing_key":"reminders","payload":"`+body+
			`","payload_encoding":"string","properties":{"headers":{"x-delay":86400000,"x-delay-id":"call-ann"}}}`)
	}
	b := c.open(0)
	b.visit("#/exchanges/%2F/later")
	b.see("Delayed messages", "reminders", "call-ann", "second version")
	c.api("POST", "exchanges/%2F/later/delayed/delete", "")
	b.click("Refresh")
	b.see("No delayed messages to show")
}
