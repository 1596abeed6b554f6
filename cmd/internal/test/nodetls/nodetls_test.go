//go:build processes

package nodetls

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster"
)

// load publishes confirmed messages to one queue until it is finished.
type load struct {
	channel   *client.Channel
	confirmed atomic.Uint64
	stop      func()
}

var loadQueue = client.Queue{Name: "load", Durable: true}

func startLoad(t *testing.T, nodes []*node) *load {
	var servers []string
	for _, n := range nodes {
		servers = append(servers, n.config.NativeAddr)
	}
	conn, err := client.Dial(t.Context(), servers)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	l := &load{}
	l.channel, err = conn.Channel(t.Context())
	must(t, err)
	_, err = l.channel.DeclareQueue(t.Context(), loadQueue)
	must(t, err)
	stop := make(chan struct{})
	var work sync.WaitGroup
	work.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(5 * time.Millisecond):
			}
			ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
			_, err := l.channel.Publish(ctx, "", loadQueue.Name, client.Message{Body: []byte("body")})
			cancel()
			if err != nil {
				t.Error(err)
				return
			}
			l.confirmed.Add(1)
		}
	})
	l.stop = sync.OnceFunc(func() { close(stop); work.Wait() })
	t.Cleanup(l.stop)
	return l
}

func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	before := l.confirmed.Load()
	eventually(t, "more confirms", func() bool { return l.confirmed.Load() > before+1 })
}

// finish checks that the queue holds exactly the confirmed messages.
func (l *load) finish(t *testing.T) {
	t.Helper()
	l.stop()
	got, err := l.channel.Purge(t.Context(), loadQueue.Name)
	if want := l.confirmed.Load(); err != nil || got != want {
		t.Errorf("the queue holds %d messages (%v), want %d", got, err, want)
	}
}

// checkRelay sends a large message through every node's AMQP port, and reads it back.
func checkRelay(t *testing.T, nodes []*node) {
	t.Helper()
	body := bytes.Repeat([]byte("0123456789"), 100_000)
	for _, n := range nodes {
		eventually(t, "a round trip", func() bool { // fails only if the leader changes meanwhile
			conn, err := amqp.Dial("amqp://guest:guest@" + n.config.AMQPAddr)
			if err != nil {
				return false
			}
			defer conn.Close()
			ch, err := conn.Channel()
			if err != nil {
				return false
			}
			q, _ := ch.QueueDeclare("", false, true, true, false, nil)
			deliveries, err := ch.Consume(q.Name, "", true, true, false, false, nil)
			return err == nil && ch.Publish("", q.Name, false, false, amqp.Publishing{Body: body}) == nil &&
				bytes.Equal((<-deliveries).Body, body)
		})
	}
}

func expectNoMismatch(t *testing.T, nodes []*node) {
	t.Helper()
	for _, n := range nodes {
		if log := n.log(); strings.Contains(log, "cannot gossip") || strings.Contains(log, "securely") {
			t.Errorf("%s logged a mismatch", n.config.Cluster.NodeID)
		}
	}
}

func TestRunningClusterAdoptsTLS(t *testing.T) {
	t.Parallel()
	nodes, _ := newCluster(t)
	for _, n := range nodes {
		n.start(t, cluster.TLSOff)
	}
	awaitHealthy(t, nodes)
	l := startLoad(t, nodes)
	for _, mode := range []cluster.TLSMode{cluster.TLSAccept, cluster.TLSPrefer, cluster.TLSRequire} {
		for _, n := range nodes {
			n.stop()
			l.awaitProgress(t) // the other two, in different modes at times, form the majority
			n.start(t, mode)
			awaitHealthy(t, nodes)
			checkRelay(t, nodes)
		}
	}
	l.finish(t)
	expectNoMismatch(t, nodes)
}

// The nodes also have certificates, which a secret overrides.
func TestRunningClusterReplacesItsSecret(t *testing.T) {
	t.Parallel()
	const before, after = "q0Zr7Lw+3kXv/9TbYc1Hs5Ne", "Jd84mPx2Ua6/Vg0eRt+5oWiK"
	nodes, _ := newCluster(t)
	nodes[0].config.NodeTLS.Dir = ""
	for _, n := range nodes {
		n.config.NodeTLS.Secret = before
		n.start(t, cluster.TLSRequire)
	}
	awaitHealthy(t, nodes)
	l := startLoad(t, nodes)
	for _, pass := range []server.NodeTLS{{Secret: before, Mode: cluster.TLSPrefer}, {Secret: before, Mode: cluster.TLSAccept},
		{Secret: after, Mode: cluster.TLSAccept}, {Secret: after, Mode: cluster.TLSPrefer}, {Secret: after, Mode: cluster.TLSRequire}} {
		for _, n := range nodes {
			n.stop()
			l.awaitProgress(t)
			n.config.NodeTLS.Secret = pass.Secret
			n.start(t, pass.Mode)
			awaitHealthy(t, nodes)
		}
	}
	l.finish(t)
	expectNoMismatch(t, nodes)
}

func TestRunningClusterRotatesItsKeys(t *testing.T) {
	t.Parallel()
	nodes, a := newCluster(t)
	retired := t.TempDir()
	must(t, os.CopyFS(retired, os.DirFS(a.NodeDir("n3"))))
	for _, n := range nodes {
		n.start(t, cluster.TLSRequire)
	}
	awaitHealthy(t, nodes)
	l := startLoad(t, nodes)
	for _, stage := range []func() error{func() error { return a.TrustNew(false) }, a.UseNew, a.DropOld} {
		must(t, stage())
		for _, n := range nodes {
			before := len(n.log())
			for _, file := range n.install(t, a) {
				if file == "gossip.keys" || file == "cluster-ca.pem" || file == "cluster-cert.pem" {
					eventually(t, file+" to be reloaded", func() bool { return hasReloaded(n.log()[before:], file) })
				}
			}
			awaitHealthy(t, nodes)
			l.awaitProgress(t)
		}
		checkRelay(t, nodes)
	}
	eventually(t, "the old connections to end", func() bool {
		return strings.Contains(nodes[0].log()+nodes[1].log()+nodes[2].log(), "whose CA was removed")
	})
	l.awaitProgress(t)
	expectNoMismatch(t, nodes)

	old := nodes[2]
	old.stop()
	old.config.NodeTLS.Dir = retired
	old.start(t, cluster.TLSRequire)
	eventually(t, "the retired credentials to be refused on both sides", func() bool {
		others := nodes[0].log() + nodes[1].log()
		return strings.Contains(old.log(), "different gossip keys") && strings.Contains(others, "different gossip keys") &&
			strings.Contains(old.log(), "securely") && strings.Contains(others, "securely")
	})
	l.awaitProgress(t)
	l.finish(t)
}

func hasReloaded(log, file string) bool {
	for line := range strings.Lines(log) {
		if strings.Contains(line, "reloaded") && strings.Contains(line, file) {
			return true
		}
	}
	return false
}

func TestUnusableDirectoryPreventsStart(t *testing.T) {
	others, _ := newCluster(t)
	foreign := others[0].config.NodeTLS.Dir
	for _, test := range []struct{ file, replacement, want string }{
		{"cluster-ca.pem", filepath.Join(foreign, "cluster-ca.pem"), "no CA in cluster-ca.pem has signed it"},
		{"cluster-key.pem", filepath.Join(foreign, "cluster-key.pem"), "does not match"},
		{"gossip.keys", filepath.Join(foreign, "ca.pem"), "no valid key on line 1"},
	} {
		nodes, _ := newCluster(t)
		must(t, os.Rename(test.replacement, filepath.Join(nodes[0].config.NodeTLS.Dir, test.file)))
		if _, err := server.New(nodes[0].config); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", test.file, err, test.want)
		}
	}
}
