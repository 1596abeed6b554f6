package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	// subscribersCommand is the first argument of the process that holds one node's subscribers. They
	// need as many open files as that node does.
	subscribersCommand = "subscriber-group"
	groupDials         = 256  // clients of a group that connect at once
	fleetWindow        = 1000 // unacknowledged publishes to the subscribers
)

// measureSubscribers measures how memory, the time to connect and the time to resume after a leader kill
// grow with ten times as many MQTT subscribers. Each sample has a new cluster.
func measureSubscribers(ctx context.Context, s settings, t *table) error {
	s.rabbitMQ, s.mosquitto = false, ""
	all, err := s.mqttSystems()
	if err != nil {
		return err
	}
	sizes := []int{s.fleet / 10, s.fleet}
	for round := range s.rounds {
		for _, system := range inTurn(all, round) {
			var samples [2][]figure
			for i, size := range sizes {
				c, err := startMQTT(ctx, system)
				if err != nil {
					return err
				}
				samples[i], err = c.sampleSubscribers(ctx, size)
				c.Stop()
				if err != nil {
					return fmt.Errorf("%s, %d subscribers: %w", system.Name, size, err)
				}
				t.add(fmt.Sprint(size, " subscribers"), system.Name, samples[i]...)
			}
			growth := slices.Clone(samples[1])
			for i := range growth {
				growth[i].value /= samples[0][i].value
			}
			t.add("10x/1x", system.Name, growth...)
		}
	}
	return nil
}

// sampleSubscribers spreads the subscribers over all nodes, and kills the leader. Its clients do not
// return, because the other nodes may lack the open files for them.
func (c cluster) sampleSubscribers(ctx context.Context, size int) ([]figure, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	groups := make([]*subscriberGroup, len(c.MQTT))
	for node, address := range c.MQTT {
		g, err := startGroup(ctx, address, node*size/len(groups), (node+1)*size/len(groups))
		if err != nil {
			return nil, err
		}
		defer g.stop()
		groups[node] = g
	}
	connect, err := c.costOf(func() error { return advanceGroups(groups, "connect") })
	if err != nil {
		return nil, err
	}
	leader, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	survivors := pick(onFollowers, groups, leader)
	publisher, err := dialMQTT(ctx, pick(onFollowers, c.MQTT, leader)[0], mqtt.Login{ClientID: "publisher"})
	if err != nil {
		return nil, err
	}

	begin := time.Now()
	if err := c.Kill(leader); err != nil {
		return nil, err
	}
	toAbsentClient := func(int) (string, []byte, bool) { return deviceTopic(groups[leader].from), nil, true }
	if _, err := publisher.publish(1, toAbsentClient); err != nil {
		return nil, fmt.Errorf("publish: %w", err)
	}
	pause := time.Since(begin)
	for _, g := range survivors {
		_, err := publisher.publish(fleetWindow, func(i int) (string, []byte, bool) {
			return deviceTopic(g.from + i), []byte(strconv.Itoa(g.from + i)), g.from+i == g.to-1
		})
		if err != nil {
			return nil, fmt.Errorf("publish: %w", err)
		}
	}
	if err := advanceGroups(survivors, "receive"); err != nil {
		return nil, err
	}
	resume := time.Since(begin)
	return []figure{
		{"resident growth of all nodes, MiB", float64(connect.grown) / (1 << 20)},
		{"connect and subscribe, ms", milliseconds(connect.elapsed)},
		{"their CPU time on the nodes, ms", milliseconds(connect.cpu)},
		{"leader kill to first PUBACK, ms", milliseconds(pause)},
		{"leader kill to last delivery, ms", milliseconds(resume)},
	}, advanceGroups(survivors, "ping")
}

// subscriberGroup is a process with the clients from, …, to-1.
type subscriberGroup struct {
	from, to int
	process  *exec.Cmd
	in       io.Writer
	out      *bufio.Reader
}

func startGroup(ctx context.Context, address string, from, to int) (*subscriberGroup, error) {
	self, errSelf := os.Executable()
	p := exec.CommandContext(ctx, self, subscribersCommand, address, strconv.Itoa(from), strconv.Itoa(to))
	p.Stderr = os.Stderr
	in, errIn := p.StdinPipe()
	out, errOut := p.StdoutPipe()
	return &subscriberGroup{from, to, p, in, bufio.NewReader(out)}, cmp.Or(errSelf, errIn, errOut, p.Start())
}

func (g *subscriberGroup) stop() {
	_ = g.process.Process.Kill()
	_ = g.process.Wait()
}

// advanceGroups waits until all clients of the groups have taken a step of runSubscribersCommand.
func advanceGroups(groups []*subscriberGroup, step string) error {
	return bench.InParallel(len(groups), len(groups), func(i int) error {
		_, errWrite := fmt.Fprintln(groups[i].in, step)
		_, errRead := groups[i].out.ReadString('\n')
		if err := cmp.Or(errWrite, errRead); err != nil {
			return fmt.Errorf("%s: the clients' process has failed: %w", step, err)
		}
		return nil
	})
}

// runSubscribersCommand reads the names of steps, and prints each once all its clients have taken it.
func runSubscribersCommand(ctx context.Context, address, fromText, toText string) error {
	from, errFrom := strconv.Atoi(fromText)
	to, errTo := strconv.Atoi(toText)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return err
	}
	clients := make([]*mqttClient, to-from)
	steps := map[string]func(i int) error{
		"connect": func(i int) (err error) {
			if clients[i], err = dialMQTT(ctx, address, mqtt.Login{ClientID: strconv.Itoa(from + i)}); err != nil {
				return err
			}
			return clients[i].subscribe(deviceTopic(from + i))
		},
		"receive": func(i int) error {
			payload, err := clients[i].receive()
			if err == nil && string(payload) != strconv.Itoa(from+i) {
				return fmt.Errorf("client %d got the message %q", from+i, payload)
			}
			return err
		},
		"ping": func(i int) error { return clients[i].ping() },
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); fmt.Println(in.Text()) {
		if err := bench.InParallel(len(clients), groupDials, steps[in.Text()]); err != nil {
			return fmt.Errorf("%s: %w", in.Text(), err)
		}
	}
	return nil
}
