package network

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// namespaces is a Network that gives each node its own Linux network namespace. One more namespace,
// the hub, holds the clients and a bridge that connects all nodes.
//
// The namespaces are anonymous and held open only by file descriptors, so the kernel removes them
// when this process and the nodes exit, even after a crash. Each party has static ARP entries for
// the others, and a route is cut by replacing an entry with an unused MAC address.
type namespaces struct {
	hub      *os.File
	nodes    []*os.File
	canDelay bool
	canLose  bool
	cut      []Route
	slowed   []int
	lossy    []int
}

// The required programs, from the packages iproute2 and util-linux.
const (
	ipProgram    = "ip"
	tcProgram    = "tc"
	enterProgram = "nsenter"
	lossProgram  = "nft" // from nftables; optional, needed only for random packet loss
)

// openNamespaces returns errUnsupported if the user lacks the privileges or a required program is
// missing.
func openNamespaces(nodes int) (Network, error) {
	for _, program := range []string{ipProgram, tcProgram, enterProgram} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w: %v", errUnsupported, err)
		}
	}
	n := &namespaces{}
	var err error
	if n.hub, err = newNamespace(); err != nil {
		return nil, fmt.Errorf("%w: %v", errUnsupported, err)
	}
	if err = n.build(nodes); err != nil {
		_ = n.Close()
		return nil, fmt.Errorf("%w: %v", errUnsupported, err)
	}
	return n, nil
}

// newNamespace creates a network namespace and returns the file that keeps it alive.
func newNamespace() (f *os.File, err error) {
	onThread(func() {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			f, err = os.Open("/proc/thread-self/ns/net")
		}
	})
	return f, err
}

// onThread runs do on an OS thread that exits afterwards, so do may change the thread's namespace.
func onThread(do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		do()
	}()
	<-done
}

// inside runs do in the network namespace of a node or of the clients. Sockets that do creates stay
// in that namespace.
func (n *namespaces) inside(party int, do func() error) (err error) {
	onThread(func() {
		if err = unix.Setns(int(n.namespaceOf(party).Fd()), unix.CLONE_NEWNET); err == nil {
			err = do()
		}
	})
	return err
}

func (n *namespaces) build(nodes int) error {
	hub := []string{"link set lo up", "link add br0 address " + macAddress(Clients) + " type bridge",
		"addr add " + address(Clients) + "/24 dev br0", "link set br0 up"}
	for i := range nodes {
		f, err := newNamespace()
		if err != nil {
			return err
		}
		n.nodes = append(n.nodes, f)
		hub = append(hub, fmt.Sprintf("link add n%d type veth peer name eth0 address %s netns %s", i, macAddress(i), path(f)),
			fmt.Sprintf("link set n%d master br0 up", i))
	}
	for i := range nodes {
		hub = append(hub, neighbour(Route{Clients, i}, true))
	}
	if err := n.configure(Clients, hub...); err != nil {
		return err
	}
	for i := range nodes {
		own := []string{"link set lo up", "addr add " + address(i) + "/24 dev eth0", "link set eth0 up", neighbour(Route{i, Clients}, true)}
		for j := range nodes {
			if j != i {
				own = append(own, neighbour(Route{i, j}, true))
			}
		}
		if err := n.configure(i, own...); err != nil {
			return err
		}
	}
	n.canDelay = n.shape(0, "netem delay 1ms") == nil // some kernels lack netem
	n.canLose = n.dropPackets(0, 1) == nil
	return n.Heal()
}

// hostNumber returns the last byte of the IP and MAC addresses of a node or of the clients.
func hostNumber(party int) int {
	if party == Clients {
		return 254
	}
	return party + 1
}

func address(party int) string    { return fmt.Sprintf("10.77.0.%d", hostNumber(party)) }
func macAddress(party int) string { return fmt.Sprintf("02:00:00:00:00:%02x", hostNumber(party)) }

// neighbour returns the ip command that sets the sender's ARP entry for the receiver: the real MAC
// address if open is true, and an unused one otherwise.
func neighbour(route Route, open bool) string {
	device, to := "eth0", "02:00:00:00:ff:ff"
	if route.From == Clients {
		device = "br0"
	}
	if open {
		to = macAddress(route.To)
	}
	return fmt.Sprintf("neigh replace %s lladdr %s dev %s nud permanent", address(route.To), to, device)
}

func (n *namespaces) namespaceOf(party int) *os.File {
	if party == Clients {
		return n.hub
	}
	return n.nodes[party]
}

func path(f *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()) }

// configure runs a batch of ip commands in the network namespace of a node or of the clients.
func (n *namespaces) configure(party int, commands ...string) error {
	return n.run(party, strings.Join(commands, "\n"), ipProgram, "-batch", "-")
}

func (n *namespaces) run(party int, input, program string, args ...string) error {
	name, all := n.Command(party, program, args)
	c := exec.Command(name, all...)
	c.Stdin = strings.NewReader(input + "\n")
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %.300s", program, strings.Join(args, " "), err, out)
	}
	return nil
}

func (n *namespaces) Kind() string { return "network namespaces" }

func (n *namespaces) Listen(node int) Addresses {
	a := address(node)
	return Addresses{Native: a + ":5670", AMQP: a + ":5672", AMQPS: a + ":5671", HTTP: a + ":15672",
		MQTT: a + ":1883", MQTTS: a + ":8883", Stream: a + ":5552", Streams: a + ":5551", Raft: a + ":5680", Gossip: a + ":5690"}
}

func (n *namespaces) Reach(node int) Addresses { return n.Listen(node) }

func (n *namespaces) Command(node int, program string, args []string) (string, []string) {
	return enterProgram, append([]string{"--net=" + path(n.namespaceOf(node)), "--", program}, args...)
}

func (n *namespaces) Up(int) error { return nil }
func (n *namespaces) Down(int)     {}

func (n *namespaces) Cut(routes ...Route) error {
	n.cut = append(n.cut, routes...)
	return n.set(routes, false)
}

// set opens or cuts routes, with one ip invocation per sender.
func (n *namespaces) set(routes []Route, open bool) error {
	commands := map[int][]string{}
	for _, route := range routes {
		commands[route.From] = append(commands[route.From], neighbour(route, open))
	}
	for from, list := range commands {
		if err := n.configure(from, list...); err != nil {
			return err
		}
	}
	return nil
}

func (n *namespaces) CanDelay() bool { return n.canDelay }

// The token bucket parameters of a rate-limited link. Packets beyond them are dropped.
const (
	shapeBurst   = "16kb"
	shapeLatency = "100ms"
)

func (n *namespaces) CanLose() bool { return n.canLose }

// dropPackets drops the given percentage of a node's incoming packets at random.
func (n *namespaces) dropPackets(node, percent int) error {
	err := n.run(node, fmt.Sprintf("table inet loss { chain heard { type filter hook input priority 0; iifname eth0 numgen random mod 100 < %d drop; }; }", percent),
		lossProgram, "-f", "-")
	if err == nil {
		n.lossy = append(n.lossy, node)
	}
	return err
}

func (n *namespaces) Slow(node int, l Impairment) error {
	if l.Loss > 0 && n.canLose {
		if err := n.dropPackets(node, l.Loss); err != nil {
			return err
		}
	}
	if l.Delay > 0 && n.canDelay {
		discipline := fmt.Sprintf("netem delay %dms", l.Delay.Milliseconds())
		if l.Rate > 0 {
			discipline += fmt.Sprintf(" rate %dbps", l.Rate)
		}
		return n.shape(node, discipline)
	}
	if l.Rate > 0 {
		return n.shape(node, fmt.Sprintf("tbf rate %dbps burst %s latency %s", l.Rate, shapeBurst, shapeLatency))
	}
	return nil
}

// shape sets the queueing discipline for a node's outgoing packets.
func (n *namespaces) shape(node int, discipline string) error {
	err := n.run(node, "", tcProgram, strings.Fields("qdisc replace dev eth0 root "+discipline)...)
	if err == nil && !slices.Contains(n.slowed, node) {
		n.slowed = append(n.slowed, node)
	}
	return err
}

func (n *namespaces) Heal() error {
	err := n.set(n.cut, true)
	n.cut = nil
	for _, node := range n.slowed {
		if e := n.run(node, "", tcProgram, strings.Fields("qdisc del dev eth0 root")...); err == nil {
			err = e
		}
	}
	for _, node := range n.lossy {
		if e := n.run(node, "", lossProgram, "delete", "table", "inet", "loss"); err == nil {
			err = e
		}
	}
	n.slowed, n.lossy = nil, nil
	return err
}

func (n *namespaces) Dial(ctx context.Context, network, address string) (c net.Conn, err error) {
	err = n.inside(Clients, func() (err error) {
		var d net.Dialer
		c, err = d.DialContext(ctx, network, address)
		return err
	})
	return c, err
}

func (n *namespaces) Close() error {
	for _, f := range append(n.nodes, n.hub) {
		_ = f.Close()
	}
	return nil
}
