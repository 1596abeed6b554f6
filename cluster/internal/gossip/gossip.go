package gossip

import (
	"context"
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
	"github.com/warrenmq/warren/cluster/internal/resolve"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const gossipLabel = "warren" // memberlist rejects packets without this label, such as other programs'

// Gossip discovers peers with memberlist. A node's memberlist name is its server ID plus its boot
// counter, so a node that restarts at another address never conflicts with its own old entry.
type Gossip struct {
	config     *memberlist.Config // copied for each memberlist instance
	advertise  endpoint           // its host is "" if the listen address is advertised
	server     string             // this node's server ID
	sharesHost bool               // Raft and gossip are advertised at one host, as they then are on the other nodes
	admit      func(from net.Addr) bool
	names      *resolve.Cache
	log        *slog.Logger
	library    *libraryLog
	changed    chan struct{}
	stop       context.CancelFunc
	done       sync.WaitGroup
	cloneLog   ratelog.Limiter // warns about nodes that run on copies of one data directory

	listMu sync.Mutex             // guards list and left; acquired before mu
	list   *memberlist.Memberlist // nil while the node has no address to advertise, and after Close
	left   bool                   // Leave or Close has been called

	mu         sync.Mutex // guards the fields below
	meta       []byte
	address    string // see Address
	addressErr error  // see Err
	generation int    // counts the memberlist instances that were replaced
	departures uint64 // counts the changes that removed members from alive
	// alive holds the live members by memberlist name. It is a copy, because memberlist mutates the
	// nodes it returns while callers read them.
	alive   map[string]peer.Member
	routes  map[string]string // by namedAddress
	answers answers
}

// Options configures Start.
type Options struct {
	Addr       string                   // listen address
	Advertise  string                   // address that peers use; "" derives it from Addr
	Join       []string                 // addresses to join; may include this node's own
	Encryption *Encryption              // nil for plain text only
	Admit      func(from net.Addr) bool // selects the streams and packets to read; nil for all
	Names      *resolve.Cache           // may be nil if all hosts are IP addresses
	Logger     *slog.Logger
}

// Start listens for gossip, advertises self, and starts joining the other nodes in the background.
// If the advertised name does not resolve, gossip begins when it does; see Err.
func Start(self peer.Member, opt Options) (*Gossip, error) {
	meta, err := encodeMeta(self)
	if err != nil {
		return nil, err
	}
	g := &Gossip{server: self.Server, log: opt.Logger.With("from", "gossip"), names: opt.Names, meta: meta, address: opt.Advertise,
		admit: opt.Admit, changed: make(chan struct{}, 1), alive: map[string]peer.Member{}}
	raftHost, _, _ := net.SplitHostPort(self.Raft)
	host, _, _ := net.SplitHostPort(opt.Advertise)
	g.sharesHost = host != "" && host == raftHost
	mc := memberlist.DefaultLANConfig()
	mc.Name = self.Server + "#" + strconv.FormatUint(self.Boots, 10)
	mc.ProbeInterval, mc.ProbeTimeout, mc.SuspicionMult = 300*time.Millisecond, 150*time.Millisecond, 3
	mc.TCPTimeout = 2 * time.Second
	mc.Label = gossipLabel
	g.library = &libraryLog{log: g.log}
	mc.Logger = log.New(g.library, "", 0)
	if opt.Encryption != nil {
		g.library.wrongKey = opt.Encryption.Mismatch
		if err := opt.Encryption.configure(mc); err != nil {
			return nil, err
		}
	}
	g.config = mc
	ctx, stop := context.WithCancel(context.Background())
	if err := g.open(ctx, opt); err != nil {
		stop()
		return nil, err
	}
	g.stop = stop
	g.done.Go(func() { g.maintain(ctx, opt.Join) })
	if opt.Encryption != nil {
		g.done.Go(func() { g.reloadKeys(ctx, mc.Keyring, opt.Encryption.Keys) })
	}
	return g, nil
}

// maintain follows this node's advertised name and contacts missing nodes, until ctx ends.
func (g *Gossip) maintain(ctx context.Context, join []string) {
	own, others := addressWatcher{gossip: g, checked: time.Now()}, newJoiner(g, join)
	for {
		if list := g.current(); list != nil {
			others.round(ctx, list)
		}
		select {
		case <-time.After(rejoinInterval):
		case <-ctx.Done():
			return
		}
		own.check(ctx)
	}
}

// current returns the running memberlist instance, or nil.
func (g *Gossip) current() *memberlist.Memberlist {
	g.listMu.Lock()
	defer g.listMu.Unlock()
	return g.list
}

func (g *Gossip) create(mc *memberlist.Config) (*memberlist.Memberlist, error) {
	l, err := listen(mc, g.admit)
	if err != nil {
		return nil, err
	}
	l.route, mc.Transport = g.route, l
	list, err := memberlist.Create(mc)
	if err != nil {
		_ = l.Shutdown()
	}
	return list, err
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
	list := g.current()
	if list == nil {
		return nil // the next instance starts with this metadata
	}
	if err := list.UpdateNode(time.Second); err != nil && !strings.Contains(err.Error(), "timeout") {
		return err
	}
	return nil
}

// Leave announces a planned departure.
func (g *Gossip) Leave(timeout time.Duration) error {
	g.listMu.Lock()
	defer g.listMu.Unlock()
	if g.left = true; g.list == nil {
		return nil
	}
	return g.list.Leave(timeout)
}

// Close stops gossiping and waits for its goroutines.
func (g *Gossip) Close() (err error) {
	g.stop()
	g.listMu.Lock()
	if g.left = true; g.list != nil {
		err, g.list = g.list.Shutdown(), nil
	}
	g.listMu.Unlock()
	g.done.Wait()
	return err
}

func (g *Gossip) signal() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// delegate implements memberlist's callbacks, which run on memberlist's goroutines. It ignores
// events once its instance has been replaced.
type delegate struct {
	*Gossip
	instance int // the value of generation when the instance started
}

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
	if g.instance == g.generation {
		delete(g.alive, n.Name)
		g.departures++
	}
	g.mu.Unlock()
	g.signal()
}

// record stores a copy of a node's metadata.
func (g delegate) record(n *memberlist.Node) {
	m, err := peer.DecodeMember(n.Meta)
	if err != nil {
		g.log.Debug("failed to decode a member's gossip metadata", "member", n.Name, "error", err)
		return
	}
	m.Gossip = n.Address()
	g.mu.Lock()
	if g.instance == g.generation && len(g.alive) < peer.MaxServers {
		g.alive[n.Name] = m
	}
	g.mu.Unlock()
	g.signal()
}
