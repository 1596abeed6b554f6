package gossip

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

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	gossipLabel    = "warren" // memberlist rejects packets without this label, such as other programs'
	rejoinInterval = time.Second
	maxMeta        = memberlist.MetaMaxSize // bytes
	clusterIDBytes = 16
	// maxSeen limits how many absent nodes this node keeps trying to contact, because each
	// unresponsive address takes seconds to time out.
	maxSeen = 64
)

// Gossip discovers peers with memberlist. A node's memberlist name is its server ID plus its boot
// counter, so a node that restarts at another address never conflicts with its own old entry.
type Gossip struct {
	list     *memberlist.Memberlist
	log      *slog.Logger
	library  *libraryLog
	join     []string
	changed  chan struct{}
	stop     chan struct{}
	done     sync.WaitGroup
	once     sync.Once
	cloneLog ratelog.Limiter // warns about nodes that run on copies of one data directory

	mu   sync.Mutex // guards the fields below
	meta []byte
	// alive holds the live members by memberlist name. It is a copy, because memberlist mutates the
	// nodes it returns while callers read them.
	alive map[string]peer.Member
	// seen holds the last known address of each node seen so far, most recent last. rejoinLoop
	// contacts those that are missing.
	seen []peer.Member
}

// Options configures Start.
type Options struct {
	Addr       string      // listen address
	Advertise  string      // address that peers use; "" derives it from Addr
	Join       []string    // addresses to join; may include this node's own
	Encryption *Encryption // nil for plain text only
	Logger     *slog.Logger
}

// Start listens for gossip, advertises self, and starts joining the other nodes in the background.
func Start(self peer.Member, opt Options) (*Gossip, error) {
	meta, err := encodeMeta(self)
	if err != nil {
		return nil, err
	}
	g := &Gossip{log: opt.Logger.With("from", "gossip"), join: opt.Join, meta: meta, changed: make(chan struct{}, 1),
		stop: make(chan struct{}), alive: map[string]peer.Member{}}
	mc := memberlist.DefaultLANConfig()
	mc.Name = self.Server + "#" + strconv.FormatUint(self.Boots, 10)
	mc.ProbeInterval, mc.ProbeTimeout, mc.SuspicionMult = 300*time.Millisecond, 150*time.Millisecond, 3
	mc.TCPTimeout = 2 * time.Second
	mc.Label = gossipLabel
	g.library = &libraryLog{log: g.log}
	mc.Logger = log.New(g.library, "", 0)
	if opt.Encryption != nil {
		if err := opt.Encryption.configure(mc); err != nil {
			return nil, err
		}
	}
	mc.Delegate, mc.Events, mc.Conflict = delegate{g}, delegate{g}, delegate{g}
	if mc.BindAddr, mc.BindPort, err = resolveHostPort(opt.Addr); err != nil {
		return nil, fmt.Errorf("invalid gossip address %q: %w", opt.Addr, err)
	}
	mc.AdvertisePort = mc.BindPort
	if opt.Advertise != "" {
		host, port, err := resolveHostPort(opt.Advertise)
		if err != nil {
			return nil, fmt.Errorf("invalid advertised gossip address %q: %w", opt.Advertise, err)
		}
		mc.AdvertiseAddr, mc.AdvertisePort = host, port
	}
	if g.list, err = create(mc); err != nil {
		return nil, fmt.Errorf("listen for gossip on %s: %w; choose another --gossip-addr or stop the process that uses it",
			opt.Addr, err)
	}
	g.done.Go(g.rejoinLoop)
	if opt.Encryption != nil {
		g.done.Go(func() { g.reloadKeys(mc.Keyring, opt.Encryption.Keys) })
	}
	return g, nil
}

func create(mc *memberlist.Config) (*memberlist.Memberlist, error) {
	l, err := listen(mc)
	if err != nil {
		return nil, err
	}
	mc.Transport = l
	list, err := memberlist.Create(mc)
	if err != nil {
		_ = l.Shutdown()
	}
	return list, err
}

// encodeMeta encodes a member within memberlist's size limit. It omits a version that does not fit:
// the version is only displayed, and handshakes and status reports carry it too.
func encodeMeta(self peer.Member) ([]byte, error) {
	meta, err := peer.EncodeMember(self)
	if err != nil {
		return nil, err
	}
	size := len(meta)
	if self.ClusterID == "" {
		size += clusterIDBytes // reserve space for the cluster ID, which is added on joining
	}
	switch {
	case size <= maxMeta:
		return meta, nil
	case self.Version != "":
		self.Version = ""
		return encodeMeta(self)
	}
	return nil, fmt.Errorf("gossip metadata is %d bytes, but the limit is %d: use shorter IDs and addresses",
		size, maxMeta)
}

// resolveHostPort splits an address and resolves its host, because memberlist accepts only IP
// addresses.
func resolveHostPort(address string) (host string, port int, err error) {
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

// Address returns the gossip address that this node advertises.
func (g *Gossip) Address() string {
	n := g.list.LocalNode()
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// rejoinLoop periodically contacts every missing node from the join list or seen earlier.
// memberlist forgets dead nodes, so the two sides of a healed partition would not otherwise find
// each other.
func (g *Gossip) rejoinLoop() {
	wait := time.Duration(0)
	var unreachableLog ratelog.Limiter
	for {
		select {
		case <-time.After(wait):
		case <-g.stop:
			return
		}
		first := wait == 0 // do not warn yet: the other nodes may still be starting
		wait = rejoinInterval
		missing, alone := g.missing()
		var failed []string
		for _, a := range missing {
			select {
			case <-g.stop:
				return
			default:
			}
			if _, err := g.list.Join([]string{a}); err != nil {
				g.log.Debug("failed to join gossip peer", "address", a, "error", err)
				if g.library.warnOfMismatch(err.Error(), a) {
					continue
				}
				failed = append(failed, strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "),
					"1 error occurred: * "))
			}
		}
		if len(failed) > 0 && alone && !first {
			unreachableLog.Warn(g.log, "cannot reach any other node; check that the nodes are running and that --join is correct",
				"tried", strings.Join(failed, "; "))
		}
	}
}

// missing returns the addresses of the absent nodes, and whether this node is alone.
func (g *Gossip) missing() (addresses []string, alone bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	present := map[string]bool{}
	for _, m := range g.alive {
		present[m.Gossip] = true
		g.seen = append(slices.DeleteFunc(g.seen, func(s peer.Member) bool { return s.NodeID == m.NodeID || s.Gossip == m.Gossip }), m)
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

// Members returns the live nodes, including this one. If a server is listed twice because it has
// restarted, the higher boot counter wins.
func (g *Gossip) Members() []peer.Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	newest := map[string]peer.Member{}
	for _, m := range g.alive {
		if other, twice := newest[m.Server]; !twice || other.Boots < m.Boots {
			newest[m.Server] = m
		}
	}
	return slices.Collect(maps.Values(newest))
}

// Changed returns a channel (capacity 1) that is signalled when Members may have changed.
func (g *Gossip) Changed() <-chan struct{} { return g.changed }

// Update replaces the metadata that this node advertises. It waits up to one second for the
// broadcast; a timeout is not an error.
func (g *Gossip) Update(self peer.Member) error {
	meta, err := encodeMeta(self)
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

// Leave announces a planned departure.
func (g *Gossip) Leave(timeout time.Duration) error { return g.list.Leave(timeout) }

// Close stops gossiping and waits for its goroutines.
func (g *Gossip) Close() error {
	var err error
	g.once.Do(func() {
		close(g.stop)
		err = g.list.Shutdown()
		g.done.Wait()
	})
	return err
}

func (g *Gossip) signal() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// delegate implements memberlist's callbacks, which run on memberlist's goroutines.
type delegate struct{ *Gossip }

func (g delegate) NodeMeta(int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.meta
}

func (g delegate) NotifyMsg([]byte)                {}
func (g delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (g delegate) LocalState(bool) []byte          { return nil }
func (g delegate) MergeRemoteState([]byte, bool)   {}
func (g delegate) NotifyJoin(n *memberlist.Node)   { g.record(n) }
func (g delegate) NotifyUpdate(n *memberlist.Node) { g.record(n) }

// NotifyConflict is called when two addresses claim the same server ID and boot counter.
func (g delegate) NotifyConflict(existing, other *memberlist.Node) {
	server, _, _ := strings.Cut(existing.Name, "#")
	g.cloneLog.Warn(g.log, "two nodes run on copies of the same data directory; stop one, empty its directory, "+
		"and restart it with a different --node-id",
		"node", peer.NodeID(server), "gossip", existing.Address(), "other", other.Address())
}

func (g delegate) NotifyLeave(n *memberlist.Node) {
	g.mu.Lock()
	delete(g.alive, n.Name)
	g.mu.Unlock()
	g.signal()
}

// record stores a copy of a node's metadata.
func (g *Gossip) record(n *memberlist.Node) {
	m, err := peer.DecodeMember(n.Meta)
	if err != nil {
		g.log.Debug("failed to decode a member's gossip metadata", "member", n.Name, "error", err)
		return
	}
	m.Gossip = n.Address()
	g.mu.Lock()
	if len(g.alive) < peer.MaxServers {
		g.alive[n.Name] = m
	}
	g.mu.Unlock()
	g.signal()
}
