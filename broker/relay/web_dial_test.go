package relay

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/cluster"
)

// stalledNode is a Node whose dials wait for release and then fail.
type stalledNode struct {
	*fakeNode
	dials   atomic.Int32
	release chan struct{}
}

func (n *stalledNode) DialStream(context.Context, string, cluster.StreamKind) (net.Conn, error) {
	n.dials.Add(1)
	<-n.release
	return nil, net.ErrClosed
}

func TestWebLimitsConcurrentDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &stalledNode{fakeNode: &fakeNode{newFakeCluster(), "a"}, release: make(chan struct{})}
		w := NewWeb(n, n, http.NotFoundHandler(), nil)
		defer w.Close(t.Context())
		var work sync.WaitGroup
		for range webConnections {
			for _, address := range []string{"62:80", "62" + tlsHostSuffix + ":80"} {
				work.Go(func() { _, _ = w.dial(t.Context(), "tcp", address) })
			}
		}
		synctest.Wait()
		atOnce := n.dials.Load()
		close(n.release)
		work.Wait()
		if all := n.dials.Load(); atOnce != webDials || all != 2*webConnections {
			t.Errorf("got %d dials at once and %d in all", atOnce, all)
		}
	})
}
