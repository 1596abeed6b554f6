package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
)

type clusterLocal struct {
	DataDir      string        `nonempty:"" default:"./warren-cluster" help:"Directory for the nodes' data and logs. Created if missing."`
	PortOffset   int           `placeholder:"N" help:"Add this number to every port. Without it, n1 has the default ports, and those of n2 and n3 are 100 and 200 higher."`
	MQTT         bool          `name:"mqtt" help:"Also serve MQTT, on the ports 1883, 1983 and 2083."`
	STOMP        bool          `name:"stomp" help:"Also serve STOMP, on the ports 61613, 61713 and 61813."`
	Stream       bool          `help:"Also serve the stream protocol, on the ports 5552, 5652 and 5752."`
	Origins      []string      `name:"websocket-origins" placeholder:"ORIGIN" help:"Origins of the web pages that may connect over WebSocket, such as http://localhost:8000."`
	RestartDelay time.Duration `default:"3s" help:"How long a node that has exited stays down before it is restarted."`
}

// Run runs the cluster until a signal arrives.
func (l *clusterLocal) Run(ctx context.Context, std Streams) error {
	p := localcluster.Persistent{Dir: l.DataDir, PortOffset: l.PortOffset, RestartDelay: l.RestartDelay,
		MQTT: l.MQTT, STOMP: l.STOMP, Stream: l.Stream, Print: func(line string) { _ = printLine(std.Out, "%s", line) }}
	for _, origin := range l.Origins {
		p.Flags = append(p.Flags, "--websocket-origins="+origin)
	}
	if l.PortOffset < 0 || l.PortOffset > p.MaxPortOffset() {
		return usageErrorf("--port-offset %d: must be from 0 to %d", l.PortOffset, p.MaxPortOffset())
	}
	if l.RestartDelay <= 0 {
		return usageErrorf("--restart-delay %v: must be positive", l.RestartDelay)
	}
	var err error
	if p.Executable, err = os.Executable(); err != nil {
		return err
	}
	if !signal.Ignored(syscall.SIGHUP) { // closing the terminal stops the cluster, except under nohup
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	signal.Ignore(syscall.SIGPIPE) // Ctrl-C also ends a reader of the output, such as tee
	return p.Run(ctx)
}
