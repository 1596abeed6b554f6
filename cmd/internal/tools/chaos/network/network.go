package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// MaxNodes is the largest number of nodes in a network.
const MaxNodes = 9

// Clients is the number that stands for all clients as the sender or receiver of traffic. Nodes are
// numbered 0, 1 and so on.
const Clients = -1

// Route is one direction of traffic between two nodes, or between a node and the clients. Cutting
// it does not cut the reverse direction.
type Route struct{ From, To int }

// Addresses holds the addresses of one node, by protocol.
type Addresses struct{ Native, AMQP, AMQPS, MQTT, MQTTS, Stream, Streams, HTTP, Raft, Gossip string }

// Impairment degrades a node's link. Delay and Rate apply to outgoing traffic.
type Impairment struct {
	Delay time.Duration
	Rate  int // bytes per second; 0 means unlimited
	Loss  int // percentage of incoming packets to drop
}

// Network connects the nodes of a cluster and its clients. Only Dial is safe for concurrent use.
type Network interface {
	// Kind names the implementation, for logs and reports.
	Kind() string
	// Listen returns the addresses that a node binds. Reach returns the addresses that its peers
	// and clients dial.
	Listen(node int) Addresses
	Reach(node int) Addresses
	// Command returns the command line that runs program on a node's part of the network.
	Command(node int, program string, args []string) (string, []string)
	// Up must be called before a node's process starts, and Down when it exits.
	Up(node int) error
	Down(node int)
	// Cut blocks all traffic on the given routes until Heal is called.
	Cut(routes ...Route) error
	// Slow impairs a node's link until Heal is called. Delay takes effect only if CanDelay is true,
	// and Loss only if CanLose is true.
	Slow(node int, l Impairment) error
	CanDelay() bool
	CanLose() bool
	Heal() error
	// Dial connects a client to an address returned by Reach, as net.Dialer.DialContext does.
	Dial(ctx context.Context, network, address string) (net.Conn, error)
	// Close tears down the network. All nodes must have exited.
	Close() error
}

// errUnsupported means that network namespaces are unavailable on this machine or to this user.
var errUnsupported = errors.New("network namespaces are unavailable")

// Open creates a network for the given number of nodes. It uses network namespaces, unless loopback
// is set or they are unavailable, in which case it uses relays on loopback addresses.
func Open(nodes int, loopback bool) (Network, error) {
	if nodes < 1 || nodes > MaxNodes {
		return nil, fmt.Errorf("a network must have 1 to %d nodes, got %d", MaxNodes, nodes)
	}
	if !loopback {
		n, err := openNamespaces(nodes)
		if !errors.Is(err, errUnsupported) {
			return n, err
		}
	}
	return openRelays(nodes)
}
