package cli

import (
	"bufio"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/client"
)

func TestCommandsShowAMQP10Messages(t *testing.T) {
	check := func(err error) {
		t.Helper()
		must(t, err)
	}
	conn, err := amqp.Dial(t.Context(), "amqp://guest:guest@"+nodeWithQueue(t).amqp, nil)
	check(err)
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	check(err)
	sender, err := session.NewSender(t.Context(), "/queues/q", nil)
	check(err)
	for _, m := range []*amqp.Message{
		{Value: "hello", Properties: &amqp.MessageProperties{Subject: new("greeting\u009b"), To: new("/queues/q")}},
		{Value: map[string]any{"n": 1}},
		{Value: "\x1b" + strings.Repeat("é", 1000)},
		{Data: [][]byte{[]byte("two "), []byte("parts")}},
		{Value: []byte{0xff}},
	} {
		check(sender.Send(t.Context(), m, nil))
	}
	for _, want := range []string{"hello", `{"n":1}`, `"\x1béé`, "é…", "two parts", "(binary)"} {
		expectOutput(t, "peek q", 0, want)
	}
	expectOutput(t, "peek q --json --limit 1", 0, `"amqp10_properties":{"subject":"greeting\u009b","to":"/queues/q"}`)
	expectOutput(t, "peek q --json --limit 1 --truncate 7", 0, `"content":"he","truncated":true`)
	expectOutput(t, "get q --json", 0,
		`"body_base64":"AFN3oQVoZWxsbw==","amqp10_body":{"section":"amqp-value","format":"text","content":"hello"}`)
}

func TestOnlyATerminalGetsADecodedAMQP10Body(t *testing.T) {
	const body = "\x00\x53\x77\xa1\x03hi\x1b"
	for terminal, want := range map[bool]string{true: `hi\x1b`, false: body} {
		var out strings.Builder
		p := messagePrinter{w: bufio.NewWriter(&out), terminal: terminal}
		err := p.print(&client.Delivery{Message: client.Message{Type: "amqp-1.0", Body: []byte(body)}})
		if err != nil || p.flush(t.Context()) != nil || out.String() != want+"\n" {
			t.Errorf("terminal %v: got %q, %v; want %q", terminal, out.String(), err, want)
		}
	}
}
