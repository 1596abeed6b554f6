package native_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/warrenmq/warren/client"
)

// Large bodies are uploaded in parts, and all clients share a budget of 1 GiB for them (rule 7). If
// a publish is rejected before it reaches the Raft log, its parts must be dropped while the client
// is still connected.
func TestRule07RejectedUploadsAreDropped(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	large := client.Message{Body: make([]byte, 3<<20)}
	soon := large
	soon.Expiration = "soon"
	refused := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", what, err, want)
		}
		publish(t, ch, "q", "marker")
		if n := node.machine.Totals().UploadBytes; n != 0 {
			t.Fatalf("%s left %d upload bytes, want 0", what, n)
		}
	}
	_, err := ch.Publish(testContext(t), "", "q", soon)
	refused("an invalid expiration", err, client.ErrPreconditionFailed)
	_, err = ch.Publish(testContext(t), "", strings.Repeat("k", 256), large)
	refused("a long key", err, client.ErrPreconditionFailed)
	tx := ch.Tx()
	tx.Publish("", "q", large)
	tx.Publish("", "q", soon)
	_, err = tx.Commit(testContext(t))
	refused("a transaction with an invalid expiration", err, client.ErrPreconditionFailed)
	d := must[*client.Delivery](t)(ch.Get(testContext(t), "q", false))
	ok(t, d.Ack(testContext(t)))
	tx = ch.Tx()
	tx.Publish("", "q", large)
	tx.Ack(d)
	_, err = tx.Commit(testContext(t))
	refused("a transaction with an invalid ack", err, client.ErrPreconditionFailed)
}
