package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/alone"
	"github.com/warrenmq/warren/cluster/internal/resolve"
	"github.com/warrenmq/warren/cluster/internal/transport"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Config configures a Node. Zero values select the documented defaults. Files, Network, Discovery
// and Stable let tests run whole clusters in memory.
type Config struct {
	NodeID  string // stable name of the node; "" uses the stored ID or generates one
	DataDir string
	Version string // program version, shown to operators
	// Commands is the highest feature level that the state machine supports. Gossip advertises it
	// to the other nodes.
	Commands uint16
	// FeatureLevel returns the state machine's current level; nil means 0. Peers that do not
	// support it are refused. It must not block.
	FeatureLevel func() uint16
	// MaxFeatureLevel, if set, keeps the cluster's feature level from rising above this value. A
	// level that is already higher is not lowered.
	MaxFeatureLevel *uint16

	RaftAddr        string // listen address for Raft; default DefaultRaftAddr
	RaftAdvertise   string // address that peers dial; "" uses the listener's address
	GossipAddr      string
	GossipAdvertise string
	TLS             TLS // authentication and encryption between nodes; off by default
	// Alone makes the node open neither port, so that no other node can join or reach it.
	Alone bool
	// Clients holds the advertised client addresses. They are gossiped, so that any node can direct
	// a client to any other node.
	Clients Addresses

	BootstrapExpect int      // number of initial voters; 1 bootstraps a single node
	Join            []string // gossip addresses to join; may include this node's own
	// ListedAs, if set, returns a member's name in a fixed list of BootstrapExpect nodes, or "" if it is
	// not listed. Only the member's ID may be known. A cluster then forms only from the listed nodes,
	// and a new member replaces a stopped one of the same name. It must not block.
	ListedAs func(Member) string

	Timing        Timing
	LogStore      string // "segments" (default) or "bolt"
	SegmentBytes  int64  // size of a log segment; default 64 MiB
	SnapshotBytes int64  // log bytes that trigger a snapshot; default 64 MiB
	// TrailingBytes is how much log the node keeps behind its newest snapshot; default SnapshotBytes.
	// It keeps less on a filling disk, and ignores the setting with a bolt log.
	TrailingBytes int64
	// LogAge is the age at which the node drops log entries, after taking the snapshots that cover them.
	// The default is a day, or no limit if TrailingBytes is set.
	LogAge time.Duration
	// SnapshotAge is the age after which a snapshot is taken if the log has grown; default 1 h.
	SnapshotAge time.Duration
	// SnapshotRate limits the combined rate of snapshot transfers to followers, in bytes per
	// second. It is 0 for no limit, or at least MinSnapshotRate.
	SnapshotRate int64
	DiskTimeout  time.Duration // time after which a disk operation fails the node; default 1 min

	// FSM is the replicated state machine. If it has a method Reset() error, Open calls it when
	// every snapshot failed to restore, so that the log can be applied from its first entry.
	FSM raft.FSM
	// Unreadable reports whether an error from FSM.Restore means that the snapshot is corrupt. The
	// node then falls back to an older snapshot or to a peer's; any other error fails Open. If
	// Unreadable is nil, every error counts as corruption.
	Unreadable func(error) bool

	// Incomplete, if set, returns an error describing the data that a partial restore left out.
	// Until it returns nil, a node with peers votes but does not serve clients. A node without
	// peers falls back to an older snapshot, or Open fails.
	Incomplete func() error

	// DiskFree, if set, returns the free bytes for DataDir. The node then refuses a snapshot from the
	// leader until it fits.
	DiskFree func() (uint64, error)
	// DiskPolicy, if set, needs all of its functions.
	DiskPolicy *DiskPolicy

	// DamagedFile, if set, is called when a file that FSM.Persist referenced turns out to be
	// corrupt, because the next snapshot would reference the same file. It must not block.
	DamagedFile func(name string, offset int64, what string)

	// Restoring, if set, returns the progress of FSM.Restore for logging. It is called concurrently
	// with FSM.Restore.
	Restoring func() Progress

	// ObserveApply, if set, receives the time taken to apply each log entry. It must not block.
	ObserveApply func(time.Duration)
	Report       func() Report // returns the local state machine's status
	Logger       *slog.Logger
	Files        vfs.FS
	Network      Network
	// Discovery, if set, replaces memberlist gossip.
	Discovery func(self Member) (Discovery, error)
	// Stable, if set, replaces the bolt file that stores the term and vote.
	Stable raft.StableStore

	lookup resolve.LookupFunc // replaces DNS in tests
}

// Timing holds Raft's timeouts. The defaults are 500 ms for Heartbeat and Election and 400 ms for
// Lease. A leader without a majority stops delivering after Lease, and steps down after twice
// Heartbeat. See also FastTiming.
type Timing struct{ Heartbeat, Election, Lease time.Duration }

// Addresses are a node's client addresses.
type Addresses struct{ Native, AMQP, HTTP string }

// Report is the status of a node's state machine.
type Report struct {
	AppliedIndex uint64
	StateHash    uint64
	HashIndex    uint64 // log index at which StateHash was computed; 0 while messages are missing
	ClusterID    string // cluster ID in the replicated state; "" until it is written
	Bytes        uint64 // size of the state that snapshots store on disk
	SnapshotDue  bool   // a snapshot would free memory that is needed soon
	Reclaimable  bool   // a snapshot would free disk space
	Unfinished   uint64 // bytes of partly received messages, which every snapshot writes again
	BurstBytes   uint64 // size of a burst of queued messages for which a snapshot may wait; may be 0
	Warning      string // describes ports that are open to other hosts without a login; "" if none is
	Stop         string // whether the node is about to be stopped; a short word that the cluster does not interpret
	MemoryFull   bool   // the node uses more memory than its watermark; slow writes alone do not count
	Resources
}

// Resources is the memory and disk status of a node.
type Resources struct {
	Alarm       string // why the node blocks publishes; "" if it accepts them
	Short       string // the resource that is low: memory, disk or both; a spare disk sets no Alarm
	DiskFree    uint64 // bytes
	MinDiskFree uint64 // bytes; the disk is full below this much free space
}

// Network opens the listener and the connections of the Raft port. The default is TCP.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Discovery reports which nodes are present. It is only a hint: Raft decides leadership and
// membership.
type Discovery interface {
	// Members returns all nodes believed to be alive, including this one.
	Members() []Member
	// Changed returns a channel (capacity 1) that is signalled when Members may have changed. Close
	// may close it.
	Changed() <-chan struct{}
	// Update replaces the metadata that this node advertises.
	Update(self Member) error
	// Leave announces a planned departure.
	Leave(timeout time.Duration) error
	Close() error
}

// Member describes one node as gossip and Raft know it.
type Member struct {
	NodeID    string
	Server    string // Raft server ID: the node ID plus the data directory's incarnation (rule 4)
	ClusterID string // "" until the node belongs to a cluster
	Raft      string // address of the Raft port
	Gossip    string
	Clients   Addresses
	Version   string
	// Commands is the highest feature level that the node's release supports.
	Commands uint16
	Empty    bool // the node has no Raft state yet and is waiting to be added
	// Boots is the boot counter of the node's data directory. It increases at every start and
	// periodically while the log grows, so the higher of two reports is the newer.
	Boots uint64
	// Voter and Leader come from Raft. They are always false in gossip.
	Voter, Leader bool
}

// Defaults for Config.
const (
	DefaultRaftAddr      = "127.0.0.1:5680"
	DefaultGossipAddr    = "127.0.0.1:5690"
	DefaultSegmentBytes  = 64 << 20
	DefaultSnapshotBytes = 64 << 20
	DefaultSnapshotAge   = time.Hour
	DefaultDiskTimeout   = time.Minute
)

// FastTiming replaces an unresponsive leader in about half a second. Use it only on machines that
// never stall for long.
var FastTiming = Timing{200 * time.Millisecond, 200 * time.Millisecond, 180 * time.Millisecond}

var nodeIDPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// withDefaults fills in unset fields and returns all validation errors at once.
func (c Config) withDefaults() (Config, error) {
	var problems []error
	invalid := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if c.NodeID != "" && !nodeIDPattern.MatchString(c.NodeID) {
		invalid("invalid node ID %q: use 1 to 63 letters, digits, '.', '_' or '-', beginning with a letter or digit",
			c.NodeID)
	}
	if c.DataDir == "" {
		invalid("no data directory given")
	}
	if c.FSM == nil {
		invalid("no state machine given")
	}
	if c.BootstrapExpect < 0 || c.BootstrapExpect > 9 {
		invalid("invalid bootstrap-expect %d: use 1, 3, 5, 7 or 9", c.BootstrapExpect)
	}
	if c.LogStore != "" && c.LogStore != "segments" && c.LogStore != "bolt" {
		invalid("invalid log store %q: use \"segments\" or \"bolt\"", c.LogStore)
	}
	def := func(v *string, d string) {
		if *v == "" {
			*v = d
		}
	}
	def(&c.RaftAddr, DefaultRaftAddr)
	def(&c.GossipAddr, DefaultGossipAddr)
	def(&c.LogStore, "segments")
	if c.SegmentBytes <= 0 {
		c.SegmentBytes = DefaultSegmentBytes
	}
	if c.SnapshotBytes <= 0 {
		c.SnapshotBytes = DefaultSnapshotBytes
	}
	if c.TrailingBytes <= 0 {
		c.TrailingBytes, c.LogAge = c.SnapshotBytes, cmp.Or(c.LogAge, defaultLogAge)
	}
	if c.SnapshotAge <= 0 {
		c.SnapshotAge = DefaultSnapshotAge
	}
	c.DiskTimeout = cmp.Or(c.DiskTimeout, DefaultDiskTimeout)
	if c.Timing.Heartbeat == 0 {
		c.Timing.Heartbeat = 500 * time.Millisecond
	}
	if c.Timing.Election == 0 {
		c.Timing.Election = c.Timing.Heartbeat
	}
	if c.Timing.Lease == 0 {
		c.Timing.Lease = c.Timing.Heartbeat * 4 / 5
	}
	if t := c.Timing; t.Lease > t.Heartbeat || t.Election < t.Heartbeat || t.Lease < 5*time.Millisecond {
		invalid("invalid timing %v/%v/%v (heartbeat/election/lease): need 5ms <= lease <= heartbeat <= election",
			t.Heartbeat, t.Election, t.Lease)
	}
	if c.SnapshotRate < 0 || c.SnapshotRate > 0 && c.SnapshotRate < MinSnapshotRate {
		invalid("invalid snapshot rate %d: use 0 for no limit, or at least %d bytes per second",
			c.SnapshotRate, MinSnapshotRate)
	}
	if c.Alone {
		host, _, _ := net.SplitHostPort(cmp.Or(c.RaftAdvertise, c.RaftAddr))
		c.RaftAdvertise = net.JoinHostPort(host, "0") // nothing can answer on this port
		c.GossipAdvertise, c.Network = c.RaftAdvertise, alone.Network{}
	}
	c.TLS.Mode = cmp.Or(c.TLS.Mode, TLSOff)
	problems = append(problems, c.TLS.check(c.Discovery == nil && !c.Alone))
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Files == nil {
		c.Files = vfs.OS{}
	}
	if c.Network == nil {
		c.Network = transport.TCP{}
	}
	return c, errors.Join(problems...)
}

// MinSnapshotRate is the lowest nonzero Config.SnapshotRate, in bytes per second. Several followers
// may share the rate, and Raft allows a transfer only 5 s per 256 KiB.
const MinSnapshotRate = 1 << 20

// joinPeers returns the join list without this node's own gossip addresses. bound is the address
// that gossip actually advertises, or "" if gossip has not started yet.
func (c *Config) joinPeers(bound string) []string {
	return slices.DeleteFunc(slices.Clone(c.Join), func(a string) bool {
		return a == "" || a == bound || a == c.GossipAddr || a == c.GossipAdvertise
	})
}
