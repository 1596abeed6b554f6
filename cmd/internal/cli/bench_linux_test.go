package cli

import (
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	loadgen "github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// A measured process exits while the third client connects. No client notices that.
func TestBenchFailsIfANodeExits(t *testing.T) {
	node, measured := nodeWithQueue(t), exec.CommandContext(t.Context(), "sleep", "600")
	if err := measured.Start(); err != nil {
		t.Fatal(err)
	}
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var forwarding sync.WaitGroup
	defer forwarding.Wait()
	defer proxy.Close()
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	forwarding.Go(func() {
		client, err := proxy.Accept()
		_, _, _ = proxy.Close(), measured.Process.Kill(), measured.Wait()
		if err != nil {
			return
		}
		defer client.Close()
		if server, err := net.Dial("tcp", node.amqp); err == nil {
			forwarding.Go(func() { forward(server, client) })
			forward(client, server)
		}
	})
	_, err = loadgen.Run(t.Context(), loadgen.Options{
		Load:     loadgen.Load{Pattern: "confirm", Publishers: 3, Queues: 1, Size: 512, Window: 1, Prefetch: 1},
		Protocol: &loadgen.AMQP{URLs: []string{"amqp://" + node.amqp, "amqp://" + node.amqp, "amqp://" + proxy.Addr().String()}},
		Servers:  []int{measured.Process.Pid}, Duration: 20 * time.Millisecond, Timeout: time.Minute})
	if err == nil || !strings.Contains(err.Error(), "a node exited") {
		t.Errorf("got %v, want an error that reports the exit", err)
	}
}

func TestBenchFailsIfANodeHasExitedBefore(t *testing.T) {
	node, measured := nodeWithQueue(t), exec.CommandContext(t.Context(), "true")
	must(t, measured.Run())
	for _, pattern := range []loadgen.Pattern{"confirm", ""} {
		_, err := loadgen.Run(t.Context(), loadgen.Options{
			Load:     loadgen.Load{Pattern: pattern, Publishers: 1, Queues: 1, Size: 512, Window: 1, Prefetch: 1},
			Protocol: &loadgen.AMQP{URLs: []string{"amqp://" + node.amqp}},
			Servers:  []int{measured.Process.Pid}, Duration: 20 * time.Millisecond, Timeout: time.Minute})
		if err == nil || !strings.Contains(err.Error(), "a node exited") {
			t.Errorf("pattern %q: got %v, want an error that reports the exit", pattern, err)
		}
	}
}
