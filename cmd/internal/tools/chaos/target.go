package chaos

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// Target is an existing cluster of any AMQP 0-9-1 broker.
type Target struct {
	URLs []string    // one per node
	TLS  *tls.Config // for amqps URLs; if nil, their parameters apply
	Hooks
}

// Hooks are shell commands that inject a fault into a Target's node or undo it. In a command,
// {node} expands to the node's number, counted from 1, and {host} to its host name. Without hooks,
// the clients run but no faults are injected.
type Hooks struct {
	Kill   string `placeholder:"COMMAND" help:"Shell command that kills a node, as kill -9 does. In every hook, {node} expands to the number of the node, from 1, and {host} to its host name."`
	Stop   string `placeholder:"COMMAND" help:"Shell command that shuts a node down gracefully."`
	Start  string `placeholder:"COMMAND" help:"Shell command that starts a killed or stopped node."`
	Pause  string `placeholder:"COMMAND" help:"Shell command that suspends a node, as SIGSTOP does."`
	Resume string `placeholder:"COMMAND" help:"Shell command that resumes a node suspended by --hook-pause."`
	Cut    string `placeholder:"COMMAND" help:"Shell command that partitions a node from the other nodes."`
	Heal   string `placeholder:"COMMAND" help:"Shell command that reconnects a node partitioned by --hook-cut."`
}

// hookTimeout limits one user-supplied shell command. startTimeout limits the wait for a node to
// accept clients, which takes long with some brokers. That wait is logged every progressInterval.
const (
	hookTimeout      = time.Minute
	startTimeout     = 3 * time.Minute
	progressInterval = 5 * time.Second
)

// hookInjector injects faults into an existing cluster by running user-supplied shell commands.
type hookInjector struct {
	*nemesis
	Target
	reachedAll bool // every node has accepted a login at least once
}

// run runs a hook command for a node. The command may leave a broker running in the background, so
// it writes to a file instead of a pipe and runs in a process group that Ctrl-C does not reach.
func (inj *hookInjector) run(ctx context.Context, command string, node int) error {
	address, err := url.Parse(inj.URLs[node])
	if err != nil {
		return err
	}
	command = strings.NewReplacer("{node}", strconv.Itoa(node+1), "{host}", address.Hostname()).Replace(command)
	// Faults are undone even after an interrupt.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hookTimeout)
	defer cancel()
	output, err := os.CreateTemp("", "warren-hook-")
	if err != nil {
		return err
	}
	defer os.Remove(output.Name())
	defer output.Close()
	c := exec.CommandContext(ctx, "sh", "-c", command)
	c.Stdout, c.Stderr = output, output
	setProcessGroup(c)
	if err := c.Run(); err != nil {
		excerpt := make([]byte, 500)
		n, _ := output.ReadAt(excerpt, 0)
		return fmt.Errorf("%s: %w: %s", command, err, excerpt[:n])
	}
	return nil
}

// faults returns the faults for which the user has supplied shell commands.
func (inj *hookInjector) faults() (faults []fault) {
	add := func(name string, weight int, begin, end string, limit time.Duration) {
		if begin != "" && end != "" {
			faults = append(faults, fault{name: name, weight: weight, inject: func(ctx context.Context, node int) error {
				err := inj.run(ctx, begin, node)
				if err == nil {
					inj.hold(ctx, limit)
				}
				return errors.Join(err, inj.run(ctx, end, node)) // a failed hook may still have taken effect
			}})
		}
	}
	add("kill", 6, inj.Kill, inj.Start, 3*time.Second)
	add("restart", 3, inj.Stop, inj.Start, time.Second)
	add("pause", 4, inj.Pause, inj.Resume, 5*time.Second)
	add("partition", 6, inj.Cut, inj.Heal, 5*time.Second)
	if inj.Kill != "" && inj.Start != "" {
		faults = append(faults, fault{name: "kill all", weight: 2, inject: func(ctx context.Context, _ int) error {
			errs := make([]error, 2*len(inj.nodes))
			for i, command := range []string{inj.Kill, inj.Start} {
				var work sync.WaitGroup
				for node := range inj.nodes { // concurrently, because a starting node may wait for its peers
					work.Go(func() { errs[i*len(inj.nodes)+node] = inj.run(ctx, command, node) })
				}
				work.Wait()
			}
			return errors.Join(errs...)
		}})
	}
	for i, f := range faults {
		faults[i].inject = func(ctx context.Context, node int) error {
			if err := f.inject(ctx, node); err != nil {
				return err
			}
			// Wait for the nodes to recover. If the fault phase ends first, ignore the error,
			// because runWorkload then waits for them again.
			if err := inj.awaitAllServing(ctx); ctx.Err() == nil {
				return err
			}
			return nil
		}
	}
	return faults
}

// awaitAllServing waits until a client can log in to every node. On the first call it fails
// immediately on a permanent error, such as a wrong password.
func (inj *hookInjector) awaitAllServing(ctx context.Context) error {
	for node := range inj.URLs {
		lastLogged, permanent := time.Now(), error(nil)
		err := await(ctx, startTimeout, inj.nodes[node]+" to accept clients", func(ctx context.Context) error {
			p := clients.AMQP{Dial: new(net.Dialer).DialContext, URLs: inj.URLs[node : node+1], TLS: inj.TLS, Heartbeat: time.Second}
			err := p.Try(ctx)
			switch {
			case !inj.reachedAll && clients.IsPermanent(err):
				permanent = fmt.Errorf("%s: %w", inj.nodes[node], err)
				return nil
			case err != nil && time.Since(lastLogged) >= progressInterval:
				lastLogged = time.Now()
				inj.logf("waiting for %s to accept clients: %v", inj.nodes[node], err)
			}
			return err
		})
		if err = errors.Join(permanent, err); err != nil {
			return err
		}
	}
	inj.reachedAll = true
	return nil
}

// newTargetRun returns a run for o.Target. It uses only quorum queues without further arguments,
// and checks only the guarantees that every broker with replicated queues gives.
func newTargetRun(o Options) *run {
	r := newRun(o)
	r.external = true
	r.protocols = []clients.Protocol{&clients.AMQP{Dial: new(net.Dialer).DialContext, URLs: o.Target.URLs, TLS: o.Target.TLS,
		Heartbeat: time.Second, External: true}}
	r.queues = nil
	for _, p := range queueSpecs {
		if p.arguments == nil && !p.warrenOnly && p.Dead == "" && p.name != "dead" {
			p.arguments = map[string]any{"x-queue-type": "quorum"}
			r.queues = append(r.queues, p)
		}
	}
	return r
}

// runTarget does the work of Run when the options name an existing cluster.
func runTarget(ctx context.Context, o Options) (report Report, err error) {
	r := newTargetRun(o)
	var names []string
	for i := range o.Target.URLs {
		names = append(names, "node "+strconv.Itoa(i+1))
	}
	n := r.newNemesis(names, func(context.Context) int { return -1 })
	inj := &hookInjector{nemesis: n, Target: *o.Target}
	n.faults = inj.faults()
	if err := n.restrict(o.Faults); err != nil {
		return report, err
	}
	if err := inj.awaitAllServing(ctx); err != nil {
		return report, err
	}
	if err := r.makeDir(); err != nil {
		return report, err
	}
	defer func() { report.Dir, err = r.close(ctx, err) }()
	r.logf("seed %d; %d existing nodes, %d kinds of fault", r.Seed, len(names), len(n.faults))
	if err := r.declare(ctx); err != nil {
		return report, err
	}
	if err := r.runWorkload(ctx, n, inj.awaitAllServing); err != nil {
		return report, err
	}
	return r.report(n), ctx.Err()
}
