package recall

import (
	"context"
	"net"
	"testing"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
)

func credentialsOf(t *testing.T, cookie string) cluster.TLS {
	t.Helper()
	credentials, err := pki.FromCookie(cookie, "")
	if err != nil {
		t.Fatal(err)
	}
	return credentials
}

func TestOnlyAMemberStartsTheNode(t *testing.T) {
	addresses, err := loopback.Addresses(1)
	if err != nil {
		t.Fatal(err)
	}
	address, member, stranger := addresses[0], credentialsOf(t, "right"), credentialsOf(t, "wrong")
	calls := make(chan Call, 1)
	stop, err := Listen(address, member, calls)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()

	// This client accepts the node, so only the node's check can refuse it.
	trusting := stranger
	trusting.Roots = member.Roots
	for name, credentials := range map[string]cluster.TLS{"another cookie": stranger, "another certificate": trusting} {
		if id, err := Start(t.Context(), address, credentials); err == nil {
			t.Errorf("a client with %s started the node %q", name, id)
		}
	}
	for range 2 * maxHandshakes {
		silent, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
	}
	if !IsStopped(t.Context(), address, member) || IsStopped(t.Context(), address, stranger) {
		t.Error("a member should see the stopped node, and no other client")
	}
	if len(calls) > 0 {
		t.Fatal("the node was called")
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		call := <-calls
		defer call.Close()
		call.Answer(t.Context(), "mq2")
	}()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if id, err := Start(ctx, address, member); id != "mq2" || err != nil {
		t.Fatalf("got %q, %v, want the node's ID", id, err)
	}
	cancel()
	<-ended
}
