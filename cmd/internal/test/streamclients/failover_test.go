package streamclients

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const superStream = "orders"

var (
	must    = proctest.Must
	waiting = proctest.Poller{Timeout: 2 * time.Minute, Interval: 50 * time.Millisecond}
)

func TestLeaderKillAndRollingRestartBehindHAProxy(t *testing.T) {
	nodes, balancer := startBehindHAProxy(t, "roundrobin")
	var env *stream.Environment
	waiting.Eventually(t, func() (err error) { env, err = dial(balancer); return err })
	defer env.Close()
	must(t, env.DeclareSuperStream(superStream, stream.NewPartitionsOptions(3)))
	partitions, err := env.QueryPartitions(superStream)
	must(t, err)

	l := newLedger(t, partitions)
	l.join(balancer, "first")
	l.join(balancer, "second")
	stopPublishing := l.startPublishers(balancer)
	l.awaitProgress("the start")

	leader, err := nodes.Leader()
	must(t, err)
	killed := nodes.Processes()[leader]
	must(t, killed.Kill())
	l.awaitProgress("the kill of the leader " + killed.Name)
	restart(t, nodes, killed)

	for _, p := range nodes.Processes() {
		localcluster.Stop(p)
		l.awaitProgress("the stop of " + p.Name)
		restart(t, nodes, p)
	}
	l.awaitProgress("the rolling restart")
	stopPublishing()
	l.checkEnd(balancer)
}

// startBehindHAProxy starts three nodes that advertise the balancer, and returns its address.
func startBehindHAProxy(t *testing.T, algorithm string) (proctest.Cluster, string) {
	addresses, err := loopback.Addresses(4)
	must(t, err)
	balancer := addresses[3]
	nodes := proctest.New(t, proctest.Binary(t), 3, "--advertise-stream", balancer, "--disk-timeout", "1m")
	config := "listen stream\n bind " + balancer + "\n balance " + algorithm + "\n option redispatch 1\n" +
		" timeout connect 10s\n timeout client 5m\n timeout server 5m\n"
	for i, p := range nodes.Processes() {
		p.Args = append(p.Args, "--stream-addr", addresses[i])
		config += fmt.Sprintf(" server %s %s check inter 500ms rise 1\n", p.Name, addresses[i])
	}
	must(t, nodes.Form(t.Context()))
	haproxy := &localcluster.Process{Name: "haproxy", Path: "haproxy", Args: []string{"-db", "-f", "config"}, Dir: t.TempDir()}
	must(t, os.WriteFile(filepath.Join(haproxy.Dir, "config"), []byte(config), 0o600))
	must(t, haproxy.Start())
	t.Cleanup(func() { must(t, haproxy.Kill()) })
	return nodes, balancer
}

// restart starts a node, and waits until the cluster is healthy.
func restart(t *testing.T, nodes proctest.Cluster, p *localcluster.Process) {
	must(t, p.Start())
	control, err := client.Dial(t.Context(), nodes.Servers())
	must(t, err)
	defer control.Close(t.Context())
	_, err = nodes.AwaitHealthy(t.Context(), control)
	must(t, err)
}

// dial raises the client's socket buffers, whose default of 8 KiB stalls transfers on loopback.
func dial(address string) (*stream.Environment, error) {
	return stream.NewEnvironment(stream.NewEnvironmentOptions().SetUri("rabbitmq-stream://guest:guest@" + address + "/").
		SetReadBuffer(1 << 20).SetWriteBuffer(1 << 20))
}
