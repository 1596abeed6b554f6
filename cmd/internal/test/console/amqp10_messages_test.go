//go:build browser

package console

import (
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

// amqp10Sender opens an AMQP 1.0 connection named app to a node, and a link to the new queue q.
func (c *cluster) amqp10Sender(node int) (*amqp.Session, *amqp.Sender) {
	c.api("PUT", "queues/%2F/q", `{}`)
	ctx := c.t.Context()
	conn, err := amqp.Dial(ctx, "amqp://guest:guest@"+c.AMQP()[node],
		&amqp.ConnOptions{Properties: map[string]any{"connection_name": "app"}})
	must(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	must(c.t, err)
	sender, err := session.NewSender(ctx, "/queues/q", &amqp.SenderOptions{Name: "orders"})
	must(c.t, err)
	return session, sender
}

func TestAMQP10Messages(t *testing.T) {
	c := startCluster(t, 1)
	_, sender := c.amqp10Sender(0)
	for _, m := range []*amqp.Message{
		{Value: "text " + markup},
		{Value: map[string]any{"id": uint64(1<<63 + 1)},
			Properties: &amqp.MessageProperties{Subject: new(markup + "\x1b"), To: new("/queues/q")}},
		{Value: strings.Repeat("long ", 20_000) + "the end"},
		{Sequence: [][]any{{1, "a"}, {true}}},
		{Data: [][]byte{[]byte("two "), []byte("parts")}},
	} {
		must(t, sender.Send(t.Context(), m, nil))
	}
	b := c.open(0)
	b.visit("#/queues/%2F/q/messages")
	b.see("text "+markup, `[1,"a",true]`, "two parts", "long long")
	b.capture("amqp10-messages")
	b.click("Open message #2")
	b.see(`"id": 9223372036854775809`, "Subject "+markup+`\x1B`, "To /queues/q", "amqp-value")
	b.capture("amqp10-message")
	b.click("Hex")
	b.see("00 53 77")
	b.submit("Close")
	b.click("Open message #3")
	b.see("showing the first 64")
	b.click("Load more")
	b.until(`() => /^long .*the end$/.test(document.querySelector('.message-body').textContent)`)
}
