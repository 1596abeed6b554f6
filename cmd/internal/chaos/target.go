package chaos

import (
	"context"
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

	"github.com/warrenmq/warren/cmd/internal/chaos/clients"
)

// Target is a cluster that runs already, of any broker that speaks AMQP 0-9-1.
type Target struct {
	URLs []string // one for each node
	Hooks
}

// Hooks are shell commands that harm a node and undo it. {node} in them is its number, from 1, and {host} its host.
// Without any, clients only work.
type Hooks struct {
	Kill   string `placeholder:"COMMAND" help:"Ends a node as kill -9 does."`
	Stop   string `placeholder:"COMMAND" help:"Stops a node in order."`
	Start  string `placeholder:"COMMAND" help:"Starts a node that was killed or stopped."`
	Pause  string `placeholder:"COMMAND" help:"Has a node stand still."`
	Resume string `placeholder:"COMMAND" help:"Lets it go on."`
	Cut    string `placeholder:"COMMAND" help:"Cuts a node off from the others."`
	Heal   string `placeholder:"COMMAND" help:"Lets it back in."`
}

// hookWithin bounds one command, startWithin a node's start, which may take some brokers long; who waits for that is told about it now and then.
const (
	hookWithin  = time.Minute
	startWithin = 3 * time.Minute
	tellEvery   = 5 * time.Second
)

// hooked is what can be done to a target.
type hooked struct {
	*nemesis
	Target
	served bool // all nodes did, once
}

// run runs a command, which may leave a broker running behind it: that has the file of its output for itself then, and no Ctrl-C reaches it.
func (h *hooked) run(ctx context.Context, command string, node int) error {
	address, err := url.Parse(h.URLs[node])
	if err != nil {
		return err
	}
	command = strings.NewReplacer("{node}", strconv.Itoa(node+1), "{host}", address.Hostname()).Replace(command)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hookWithin) // what was begun is undone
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
		said := make([]byte, 500)
		n, _ := output.ReadAt(said, 0)
		return fmt.Errorf("%s: %w: %s", command, err, said[:n])
	}
	return nil
}

// faults are those whose hooks there are.
func (h *hooked) faults() (faults []fault) {
	add := func(name string, weight int, begin, end string, most time.Duration) {
		if begin != "" && end != "" {
			faults = append(faults, fault{name: name, weight: weight, do: func(ctx context.Context, node int) error {
				err := h.run(ctx, begin, node)
				if err == nil {
					h.hold(ctx, most)
				}
				return errors.Join(err, h.run(ctx, end, node)) // what failed may have taken effect
			}})
		}
	}
	add("kill", 6, h.Kill, h.Start, 3*time.Second)
	add("restart", 3, h.Stop, h.Start, time.Second)
	add("pause", 4, h.Pause, h.Resume, 5*time.Second)
	add("partition", 6, h.Cut, h.Heal, 5*time.Second)
	if h.Kill != "" && h.Start != "" {
		faults = append(faults, fault{name: "kill all", weight: 2, do: func(ctx context.Context, _ int) error {
			errs := make([]error, 2*len(h.nodes))
			for i, command := range []string{h.Kill, h.Start} {
				var work sync.WaitGroup
				for node := range h.nodes { // at once: one that starts may wait for the others
					work.Go(func() { errs[i*len(h.nodes)+node] = h.run(ctx, command, node) })
				}
				work.Wait()
			}
			return errors.Join(errs...)
		}})
	}
	for i, f := range faults {
		faults[i].do = func(ctx context.Context, node int) error {
			if err := f.do(ctx, node); err != nil {
				return err
			}
			if err := h.everybodyServes(ctx); ctx.Err() == nil { // else the time for harm is over, and who ends it waits
				return err
			}
			return nil
		}
	}
	return faults
}

// everybodyServes waits until a client can log in at every node: what a broker needs until then is its own affair. The first time it does
// not wait for what waiting does not mend, such as a wrong password.
func (h *hooked) everybodyServes(ctx context.Context) error {
	for node := range h.URLs {
		told, mistake := time.Now(), error(nil)
		err := await(ctx, startWithin, h.nodes[node]+" serves", func(ctx context.Context) error {
			p := clients.AMQP{Dial: new(net.Dialer).DialContext, URLs: h.URLs[node : node+1], Heartbeat: time.Second}
			err := p.Try(ctx)
			switch {
			case !h.served && clients.Lasting(err):
				mistake = fmt.Errorf("%s: %w", h.nodes[node], err)
				return nil
			case err != nil && time.Since(told) >= tellEvery:
				told = time.Now()
				h.say("waiting until %s serves: %v", h.nodes[node], err)
			}
			return err
		})
		if err = errors.Join(mistake, err); err != nil {
			return err
		}
	}
	h.served = true
	return nil
}

// against returns a run against a target: plain queues, and only what every broker with replicated queues promises.
func against(o Options) *run {
	r := newRun(o)
	r.foreign = true
	r.protocols = []clients.Protocol{&clients.AMQP{Dial: new(net.Dialer).DialContext, URLs: o.Target.URLs, Heartbeat: time.Second, Foreign: true}}
	r.plans = nil
	for _, p := range plans {
		if p.arguments == nil && !p.beyond && p.Dead == "" && p.name != "dead" {
			p.arguments = map[string]any{"x-queue-type": "quorum"}
			r.plans = append(r.plans, p)
		}
	}
	return r
}

// runAgainst is Run for a target.
func runAgainst(ctx context.Context, o Options) (report Report, err error) {
	r := against(o)
	var names []string
	for i := range o.Target.URLs {
		names = append(names, "node "+strconv.Itoa(i+1))
	}
	n := r.nemesis(names, func(context.Context) int { return -1 })
	h := &hooked{nemesis: n, Target: *o.Target}
	n.faults = h.faults()
	if err := n.only(o.Harm); err != nil {
		return report, err
	}
	if err := h.everybodyServes(ctx); err != nil {
		return report, err
	}
	if err := r.makeFolder(); err != nil {
		return report, err
	}
	defer func() { report.Dir, err = r.close(ctx, err) }()
	r.say("seed %d; %d nodes that run already, and %d kinds of harm", r.Seed, len(names), len(n.faults))
	if err := r.declare(ctx); err != nil {
		return report, err
	}
	if err := r.work(ctx, n, h.everybodyServes); err != nil {
		return report, err
	}
	return r.report(n), ctx.Err()
}
