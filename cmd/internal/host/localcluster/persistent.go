package localcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The layout of a persistent cluster. Each node's ports are portStep above the previous node's.
const (
	persistentSize = 3
	portStep       = 100
	mqttPort       = 1883
	stompPort      = 61613
	streamPort     = 5552
)

// defaultPorts are a node's default ports, in the order that newNodes expects.
var defaultPorts = [portsPerNode]int{5670, 5672, 15672, 5680, 5690}

// Persistent is a three-node cluster with fixed ports, whose data outlives it.
type Persistent struct {
	Executable   string
	Dir          string
	PortOffset   int               // added to every port
	MQTT         bool              // also open an MQTT port on each node
	STOMP        bool              // also open a STOMP port on each node
	Stream       bool              // also open a port for the stream protocol on each node
	Flags        []string          // appended to each node's serve command
	RestartDelay time.Duration     // how long a node that has exited stays down
	Print        func(line string) // receives the addresses and events
}

// MaxPortOffset returns the largest PortOffset at which all ports exist.
func (p Persistent) MaxPortOffset() int {
	highest := slices.Max(defaultPorts[:])
	if p.STOMP {
		highest = stompPort
	}
	return 65535 - highest - (persistentSize-1)*portStep
}

// Run starts the cluster, restarts nodes that exit, and stops all of them when ctx ends. It fails
// if the cluster does not form or a node keeps failing.
func (p Persistent) Run(ctx context.Context) error {
	lock, err := p.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	addresses, err := p.freeAddresses(defaultPorts[:]...)
	if err != nil {
		return err
	}
	var mqtt, stomp, stream []string
	if p.MQTT {
		if mqtt, err = p.freeAddresses(mqttPort); err != nil {
			return err
		}
	}
	if p.STOMP {
		if stomp, err = p.freeAddresses(stompPort); err != nil {
			return err
		}
	}
	if p.Stream {
		if stream, err = p.freeAddresses(streamPort); err != nil {
			return err
		}
	}
	nodes, err := newNodes(p.Executable, p.Dir, addresses, p.Flags)
	if err == nil {
		err = nodes.EnableSecret()
	}
	if err != nil {
		return err
	}
	nodes.setMQTT(mqtt)
	nodes.setSTOMP(stomp)
	nodes.setStream(stream)
	s := &supervisor{nodes: nodes, delay: p.RestartDelay, print: p.Print}
	p.Print("Starting three nodes in " + nodes.dir)
	if err = nodes.Form(ctx); err == nil {
		p.printAddresses(nodes)
		err = s.run(ctx)
	}
	interrupted := ctx.Err() != nil
	s.stop()
	if !interrupted {
		return err
	}
	p.Print("Stopped. Durable queues and their persistent messages stay in " + nodes.dir)
	return nil
}

// lock creates the directory and keeps other clusters out of it.
func (p Persistent) lock() (io.Closer, error) {
	if _, err := os.Stat(filepath.Join(p.Dir, "identity")); err == nil {
		return nil, fmt.Errorf("%s is the data directory of one node; choose another --data-dir", p.Dir)
	}
	if err := os.MkdirAll(p.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("create the cluster's directory: %w; choose another --data-dir", err)
	}
	lock, err := vfs.OS{}.Lock(filepath.Join(p.Dir, "lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("another process uses the directory %s; stop it, or choose another --data-dir "+
			"and --port-offset", p.Dir)
	}
	return lock, err
}

// freeAddresses returns each node's addresses for the ports, or an error that names those in use.
func (p Persistent) freeAddresses(ports ...int) (all []string, err error) {
	var busy []string
	for i := range persistentSize {
		for _, port := range ports {
			address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port+i*portStep+p.PortOffset))
			all = append(all, address)
			if l, failed := net.Listen("tcp", address); failed != nil {
				busy, err = append(busy, address), errors.Unwrap(failed)
			} else {
				_ = l.Close()
			}
		}
	}
	if len(busy) > portsPerNode {
		busy = append(busy[:portsPerNode], "and more")
	}
	if len(busy) > 0 {
		return nil, fmt.Errorf("cannot listen on %s (%w); stop the process that uses the ports, or move the "+
			"cluster with --port-offset %d", strings.Join(busy, ", "), err, (p.PortOffset+1000)%p.MaxPortOffset())
	}
	return all, nil
}

func (p Persistent) printAddresses(nodes *Nodes) {
	const row = "%-6s%-9v%-17s%-17s%-17s%s"
	lines := []string{"", fmt.Sprintf(row, "NODE", "PID", "NATIVE", "AMQP", "HTTP", "LOG")}
	for _, m := range nodes.all {
		lines = append(lines, fmt.Sprintf(row, m.Name, m.PID(), m.native, m.amqp, m.http, filepath.Join(p.Dir, m.Name, "log")))
	}
	first := nodes.all[0]
	lines = append(lines, "", "AMQP clients:  amqp://guest:guest@"+first.amqp+"/")
	if p.MQTT {
		lines = append(lines, "MQTT clients:  mqtt://"+strings.Join(nodes.MQTT(), ", mqtt://"))
	}
	if p.STOMP {
		lines = append(lines, "STOMP clients: stomp://"+strings.Join(nodes.STOMP(), ", stomp://"))
	}
	if p.Stream {
		lines = append(lines, "Streams:       rabbitmq-stream://"+strings.Join(nodes.Stream(), ", rabbitmq-stream://"))
	}
	for _, line := range append(lines,
		"Web console:   http://"+first.http+"/",
		"Commands:      export WARREN_SERVERS="+strings.Join(nodes.Servers(), ","),
		"",
		fmt.Sprintf("The cluster is ready. Kill a node to try failover; it restarts after %v. Ctrl-C stops all nodes.",
			p.RestartDelay)) {
		p.Print(line)
	}
}
