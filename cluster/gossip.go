package cluster

import (
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/strangers"
)

const (
	gossipLabel    = "warren" // keeps other programs' gossip out
	rejoinEvery    = time.Second
	maxGossipMeta  = memberlist.MetaMaxSize // bytes
	clusterIDBytes = 16
	// maxSeen is how many nodes are looked for. That takes seconds for an address that does not answer.
	maxSeen = 64
)

// gossip is Discovery by memberlist. Its name of a node is the server and its boot, so that a node that comes back
// under another address is never in conflict with its former self.
type gossip struct {
	list    *memberlist.Memberlist
	log     *slog.Logger
	join    []string
	expect  int
	changed chan struct{}
	stop    chan struct{}
	done    sync.WaitGroup
	once    sync.Once
	copies  strangers.Warning // what is said of two nodes with one data directory

	mu   sync.Mutex // guards what follows
	meta []byte
	// alive are the members by memberlist's name. memberlist's own list is written while it is read.
	alive map[string]Member
	// seen has who was ever here, each node once, where it was last; who was here last is at the end. They are looked for when they are missing.
	seen []Member
}

func newGossip(c Config, self Member, logger *slog.Logger) (*gossip, error) {
	meta, err := gossipMeta(self)
	if err != nil {
		return nil, err
	}
	g := &gossip{log: logger.With("from", "gossip"), join: c.Join, expect: c.BootstrapExpect, meta: meta, changed: make(chan struct{}, 1),
		stop: make(chan struct{}), alive: map[string]Member{}}
	mc := memberlist.DefaultLANConfig()
	mc.Name = self.Server + "#" + strconv.FormatUint(self.Boots, 10)
	mc.ProbeInterval, mc.ProbeTimeout, mc.SuspicionMult = 300*time.Millisecond, 150*time.Millisecond, 3
	mc.TCPTimeout = 2 * time.Second
	mc.Label = gossipLabel
	mc.Logger = log.New(debugWriter{g.log}, "", 0)
	mc.Delegate, mc.Events, mc.Conflict = g, g, g
	if mc.BindAddr, mc.BindPort, err = splitHost(c.GossipAddr); err != nil {
		return nil, fmt.Errorf("gossip address %q: %w", c.GossipAddr, err)
	}
	mc.AdvertisePort = mc.BindPort
	if c.GossipAdvertise != "" {
		host, port, err := splitHost(c.GossipAdvertise)
		if err != nil {
			return nil, fmt.Errorf("advertised gossip address %q: %w", c.GossipAdvertise, err)
		}
		mc.AdvertiseAddr, mc.AdvertisePort = host, port
	}
	if g.list, err = memberlist.Create(mc); err != nil {
		return nil, fmt.Errorf("gossip on %s: %w; choose another --gossip-addr or stop what uses it", c.GossipAddr, err)
	}
	g.done.Add(1)
	go g.keepJoining()
	return g, nil
}

// gossipMeta encodes a member within memberlist's size limit. It omits a version that does not fit:
// the version is only displayed, and handshakes and status reports carry it too.
func gossipMeta(self Member) ([]byte, error) {
	meta, err := encodeMember(self)
	if err != nil {
		return nil, err
	}
	size := len(meta)
	if self.ClusterID == "" {
		size += clusterIDBytes // it must fit when the node has joined, too
	}
	switch {
	case size <= maxGossipMeta:
		return meta, nil
	case self.Version != "":
		self.Version = ""
		return gossipMeta(self)
	}
	return nil, fmt.Errorf("what this node gossips takes %d bytes of %d: use shorter ids and addresses", size, maxGossipMeta)
}

// splitHost resolves the host, for memberlist takes only IP addresses.
func splitHost(address string) (host string, port int, err error) {
	host, p, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	if port, err = strconv.Atoi(p); err != nil {
		return "", 0, err
	}
	if host == "" {
		return "0.0.0.0", port, nil
	}
	if net.ParseIP(host) == nil {
		ips, err := net.LookupIP(host)
		if err != nil {
			return "", 0, err
		}
		host = ips[0].String()
	}
	return host, port, nil
}

// address is the one this node's gossip is reached at.
func (g *gossip) address() string {
	n := g.list.LocalNode()
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// keepJoining contacts the join list and everybody heard of before who is not there now: memberlist forgets the dead,
// so two halves of a healed network would not find each other.
func (g *gossip) keepJoining() {
	defer g.done.Done()
	wait := time.Duration(0)
	var lonely strangers.Warning
	for {
		select {
		case <-time.After(wait):
		case <-g.stop:
			return
		}
		first := wait == 0 // the others may be starting
		wait = rejoinEvery
		missing, alone := g.missing()
		var failed []string
		for _, a := range missing {
			select {
			case <-g.stop:
				return
			default:
			}
			if _, err := g.list.Join([]string{a}); err != nil {
				g.log.Debug("joining failed", "address", a, "error", err)
				failed = append(failed, strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "), "1 error occurred: * "))
			}
		}
		if len(failed) > 0 && alone && !first {
			lonely.Write(g.log, "no other node is reached: check that they run, and --join", "tried", strings.Join(failed, "; "))
		}
	}
}

// missing returns where to look for those who are not here, and whether nobody else is.
func (g *gossip) missing() (addresses []string, alone bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	present := map[string]bool{}
	for _, m := range g.alive {
		present[m.Gossip] = true
		g.seen = append(slices.DeleteFunc(g.seen, func(s Member) bool { return s.NodeID == m.NodeID || s.Gossip == m.Gossip }), m)
	}
	g.seen = g.seen[max(0, len(g.seen)-maxSeen):]
	addresses = slices.Clone(g.join)
	for _, m := range g.seen {
		addresses = append(addresses, m.Gossip)
	}
	addresses = slices.DeleteFunc(addresses, func(a string) bool { return a == "" || present[a] })
	slices.Sort(addresses)
	return slices.Compact(addresses), len(present) <= 1
}

func (g *gossip) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	newest := map[string]Member{}
	for _, m := range g.alive {
		if other, twice := newest[m.Server]; !twice || other.Boots < m.Boots {
			newest[m.Server] = m
		}
	}
	return slices.Collect(maps.Values(newest))
}

func (g *gossip) Changed() <-chan struct{} { return g.changed }

func (g *gossip) Update(self Member) error {
	meta, err := gossipMeta(self)
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.meta = meta
	g.mu.Unlock()
	g.signal()
	if err := g.list.UpdateNode(time.Second); err != nil && !strings.Contains(err.Error(), "timeout") {
		return err
	}
	return nil
}

func (g *gossip) Leave(timeout time.Duration) error { return g.list.Leave(timeout) }

func (g *gossip) Close() error {
	var err error
	g.once.Do(func() {
		close(g.stop)
		err = g.list.Shutdown()
		g.done.Wait()
	})
	return err
}

func (g *gossip) signal() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// memberlist's delegates; it calls them on its own goroutines.

func (g *gossip) NodeMeta(int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.meta
}

func (g *gossip) NotifyMsg([]byte)                {}
func (g *gossip) GetBroadcasts(int, int) [][]byte { return nil }
func (g *gossip) LocalState(bool) []byte          { return nil }
func (g *gossip) MergeRemoteState([]byte, bool)   {}
func (g *gossip) NotifyJoin(n *memberlist.Node)   { g.note(n) }
func (g *gossip) NotifyUpdate(n *memberlist.Node) { g.note(n) }

// NotifyConflict hears of a second address for one start of one data directory.
func (g *gossip) NotifyConflict(here, other *memberlist.Node) {
	server, _, _ := strings.Cut(here.Name, "#")
	g.copies.Write(g.log, "another node runs with a copy of the same data directory: stop one of them, empty its directory, and start it with another --node-id",
		"node", nodeIDOf(server), "gossip", here.Address(), "other", other.Address())
}

func (g *gossip) NotifyLeave(n *memberlist.Node) {
	g.mu.Lock()
	delete(g.alive, n.Name)
	g.mu.Unlock()
	g.signal()
}

// note keeps a copy of what memberlist tells.
func (g *gossip) note(n *memberlist.Node) {
	m, err := decodeMember(n.Meta)
	if err != nil {
		g.log.Debug("a member's gossip cannot be read", "member", n.Name, "error", err)
		return
	}
	m.Gossip = n.Address()
	g.mu.Lock()
	if len(g.alive) < maxBook {
		g.alive[n.Name] = m
	}
	g.mu.Unlock()
	g.signal()
}
