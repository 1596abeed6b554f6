package native_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// AMQP closes the connection for most of these requests.
func TestStreamRefusalsLeaveTheChannelOpen(t *testing.T) {
	node := &fakeNode{address: brokertest.Start(t).NativeAddr()} // start gives feature level 0
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "s", Durable: true, Arguments: map[string]any{"x-queue-type": "stream"}})
	r := connect(t, node)
	head := native.Head{RID: 2, Channel: 1}
	for _, c := range []struct {
		request native.Frame
		code    native.Code
		text    string
	}{
		{&native.Consume{Head: head, Queue: "s"}, native.PreconditionFailed, "prefetch count is not set"},
		{&native.Qos{Head: head, PrefetchCount: 1}, native.OK, ""},
		{&native.Consume{Head: head, Queue: "s", AutoAck: true}, native.NotImplemented, "automatic acknowledgement"},
		{&native.Get{Head: head, Queue: "s"}, native.NotImplemented, "basic.get"},
		{&native.Purge{Head: head, Name: "s"}, native.NotImplemented, "queue.purge"},
		{&native.Consume{Head: head, Queue: "s"}, native.OK, ""},
	} {
		r.send(c.request)
		if got := r.reply(); got.Code != c.code || !strings.Contains(got.Message, c.text) {
			t.Errorf("%+v: got %d %q, want %d with %q", c.request, got.Code, got.Message, c.code, c.text)
		}
	}
}
