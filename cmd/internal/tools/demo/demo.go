package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// Timeouts and delays of the demo's steps.
const (
	formTimeout    = 60 * time.Second
	requestTimeout = 20 * time.Second
	restartDelay   = time.Second // time before a killed node is restarted
)

// Options configures the demo.
type Options struct {
	Executable string // path of the warren binary
	Dir        string // directory for node data and logs; a temporary one if empty
	Duration   time.Duration
	Kills      int
	Rate       float64
	Keep       bool // keep the cluster running until the context is cancelled
	Terminal   bool // update the progress line in place
	Out, Log   io.Writer
}

// Run runs the demo. It returns an error if a confirmed message is lost. All child processes have
// exited when it returns.
func Run(ctx context.Context, o Options) (err error) {
	if o.Duration < 2*time.Second || o.Kills < 0 || time.Duration(o.Kills)*time.Second > o.Duration/2 {
		return errors.New("the duration must be at least 2s, and at least 2s per kill")
	}
	if o.Rate < 0 {
		return errors.New("the rate must not be negative")
	}
	dir := o.Dir
	if dir == "" {
		if dir, err = os.MkdirTemp("", "warren-demo-"); err != nil {
			return err
		}
		defer func() {
			if err == nil || ctx.Err() != nil {
				_ = os.RemoveAll(dir)
			} else {
				err = fmt.Errorf("%w; the nodes' data and logs are in %s", err, dir)
			}
		}()
	}
	cluster, err := localcluster.New(o.Executable, dir, 3)
	if err == nil {
		err = cluster.EnableSecret()
	}
	if err != nil {
		return err
	}
	d := &demo{Options: o, nodes: cluster, begin: time.Now()}
	defer cluster.StopAll()
	if err := cluster.StartAll(); err != nil {
		return err
	}
	return d.run(ctx, dir)
}

type demo struct {
	Options
	nodes   *localcluster.Nodes
	begin   time.Time
	control *client.Connection

	logMu sync.Mutex // serializes writes to Log
}

func (d *demo) run(ctx context.Context, dir string) error {
	d.logf("started three nodes in %s", dir)
	dialing, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	var err error
	if d.control, err = d.dial(dialing); err != nil {
		return fmt.Errorf("the cluster did not form: %w", err)
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		_ = d.control.Close(closing)
	}()
	status, err := d.nodes.AwaitHealthy(ctx, d.control)
	if err != nil {
		return err
	}
	d.logf("formed cluster %s with leader %s", status.ClusterID, status.Leader)

	result, err := d.runTraffic(ctx)
	if err != nil {
		return err
	}
	if d.Terminal {
		fmt.Fprint(d.Log, "\r\x1b[K")
	}
	fmt.Fprintf(d.Out, "confirmed %d, delivered %d, lost %d, duplicated %d, longest gap between confirms %.0f ms\n",
		result.Confirmed, result.Delivered, result.Lost, result.Duplicated, result.GapMS)
	switch {
	case result.Lost > 0:
		return fmt.Errorf("%d confirmed messages were not delivered", result.Lost)
	case result.Errors > 0:
		return fmt.Errorf("%d errors; first error: %s", result.Errors, result.FirstError)
	case d.Keep:
		return d.keep(ctx)
	}
	return nil
}

// runTraffic publishes and consumes while leaders are killed and restarted.
func (d *demo) runTraffic(ctx context.Context) (bench.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	killed := make(chan error, 1)
	go func() { killed <- d.killLeaders(ctx) }()
	result, err := bench.Run(ctx, bench.Options{Duration: d.Duration,
		Load:    bench.Load{Publishers: 2, Consumers: 1, Size: 256, Window: 500, Rate: d.Rate, Prefetch: 500, Queues: 1},
		Timeout: requestTimeout, Progress: d.progress,
		Protocol: bench.Native{Dial: d.dial}})
	if err != nil {
		cancel()
	}
	return result, errors.Join(err, <-killed)
}

// killLeaders kills and restarts the leader Kills times, at even intervals during publishing.
func (d *demo) killLeaders(ctx context.Context) error {
	every := d.Duration / time.Duration(d.Kills+1)
	next := time.Now().Add(every)
	for range d.Kills {
		if !poll.Sleep(ctx, time.Until(next)) {
			return nil
		}
		next = next.Add(every)
		status, err := d.nodes.AwaitHealthy(ctx, d.control)
		if err != nil {
			return err
		}
		d.logf("killing leader %s with SIGKILL", status.Leader)
		if err := d.nodes.Kill(status.Leader); err != nil {
			return err
		}
		if !poll.Sleep(ctx, restartDelay) {
			return nil
		}
		if err := d.nodes.Start(status.Leader); err != nil {
			return err
		}
		after, err := d.nodes.AwaitHealthy(ctx, d.control)
		if err != nil {
			return err
		}
		d.logf("%s rejoined; the leader is now %s", status.Leader, after.Leader)
	}
	return nil
}

func (d *demo) keep(ctx context.Context) error {
	servers := strings.Join(d.nodes.Servers(), ",")
	d.logf("the cluster keeps running until Ctrl-C; try\n\n  export WARREN_SERVERS=%s\n  %s cluster "+
		"status\n  %s declare queue q\n  %s publish '' q --body hello\n  %s consume q "+
		"--count 1\n",
		servers, d.Executable, d.Executable, d.Executable, d.Executable)
	<-ctx.Done()
	return nil
}

func (d *demo) dial(ctx context.Context, options ...client.Option) (*client.Connection, error) {
	return client.Dial(ctx, d.nodes.Servers(), options...)
}

// logf prints a timestamped line above the progress line.
func (d *demo) logf(format string, args ...any) {
	clear := ""
	if d.Terminal {
		clear = "\r\x1b[K"
	}
	d.logMu.Lock()
	defer d.logMu.Unlock()
	fmt.Fprintf(d.Log, "%s%5.1f s  %s\n", clear, time.Since(d.begin).Seconds(), fmt.Sprintf(format, args...))
}

func (d *demo) progress(_ time.Duration, confirmed, consumed uint64) {
	if d.Terminal {
		d.logMu.Lock()
		defer d.logMu.Unlock()
		fmt.Fprintf(d.Log, "\r\x1b[K%5.1f s  confirmed %d, consumed %d", time.Since(d.begin).Seconds(), confirmed, consumed)
		return
	}
	d.logf("confirmed %d, consumed %d", confirmed, consumed)
}
