//go:build browser

package console

import (
	"testing"

	"github.com/Azure/go-amqp"
)

func TestAMQP10SessionsAndLinks(t *testing.T) {
	c := startCluster(t, 3)
	session, sender := c.amqp10Sender(c.firstFollower())
	_, err := session.NewReceiver(t.Context(), "/queues/q", &amqp.ReceiverOptions{Name: markup, Credit: 7})
	must(t, err)
	_, err = session.NewReceiver(t.Context(), "/queues/q", &amqp.ReceiverOptions{Name: "idle", Credit: -1})
	must(t, err)
	must(t, sender.Send(t.Context(), amqp.NewMessage([]byte("m")), nil))

	b := c.open(0)
	b.visit("#/connections")
	b.click("app")
	b.see("Sessions 1", "Session 0", "Sends to /queues/q orders 999", "Receives from /queues/q "+markup+" 6",
		"Receives from /queues/q idle No credit")
	for _, width := range []int{375, 1280} {
		b.resize(width, 900)
		if defects := b.eval(findDefects); defects != "" {
			t.Errorf("at %d px: %s", width, defects)
		}
	}
	b.eval(`() => scrollTo(0, document.body.scrollHeight)`)
	b.capture("amqp10-connection")
	must(t, sender.Close(t.Context()))
	b.seeNo("Sends to")
	b.click("Session 0")
	b.see("Unacked deliveries 1")
}
