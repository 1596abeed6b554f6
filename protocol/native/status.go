package native

// Values of MemberStatus.State.
const (
	StateLeader      = "leader"
	StateFollower    = "follower"
	StateNonvoter    = "nonvoter"
	StateQuarantined = "quarantined" // a voter that is recovering lost data from its peers
	StateUnreachable = "unreachable"
)

// ClusterStatus is one node's view of the cluster. It is returned for a ClusterStatusRequest and by
// GET /v1/cluster.
type ClusterStatus struct {
	ClusterID string         `json:"cluster_id" msgpack:"cluster_id"`
	NodeID    string         `json:"node_id" msgpack:"node_id"` // the responding node
	Leader    string         `json:"leader" msgpack:"leader"`   // node ID; empty if there is no leader
	Term      uint64         `json:"term" msgpack:"term"`
	Members   []MemberStatus `json:"members" msgpack:"members"`
	// FeatureLevel is the feature level that the responding node has applied.
	FeatureLevel uint16 `json:"feature_level" msgpack:"feature_level"`
}

// MemberStatus is the responding node's view of one member.
type MemberStatus struct {
	ID             string `json:"id" msgpack:"id"`
	State          string `json:"state" msgpack:"state"`
	Native         string `json:"native" msgpack:"native"` // advertised address, as are AMQP, HTTP, Raft and Gossip
	AMQP           string `json:"amqp" msgpack:"amqp"`
	HTTP           string `json:"http" msgpack:"http"`
	Raft           string `json:"raft" msgpack:"raft"`
	Gossip         string `json:"gossip" msgpack:"gossip"`
	AppliedIndex   uint64 `json:"applied_index" msgpack:"applied_index"`
	CommitIndex    uint64 `json:"commit_index" msgpack:"commit_index"`
	StateHash      string `json:"state_hash" msgpack:"state_hash"` // hexadecimal
	StateHashIndex uint64 `json:"state_hash_index" msgpack:"state_hash_index"`
	Version        string `json:"version" msgpack:"version"`
	Alarm          string `json:"alarm,omitempty" msgpack:"alarm"` // why this member blocks publishing
	// Short names the scarce resource: "low on memory", "low on disk" or "low on memory & disk".
	// It is set without Alarm if the cluster continues without this member; see LeftBehind.
	Short       string `json:"short,omitempty" msgpack:"short"`
	DiskFree    uint64 `json:"disk_free" msgpack:"disk_free"` // bytes
	MinDiskFree uint64 `json:"min_disk_free" msgpack:"min_disk_free"`
	// SupportedFeatureLevel is the highest feature level that the member's release supports.
	SupportedFeatureLevel uint16 `json:"supported_feature_level" msgpack:"supported_feature_level"`
	// MaxFeatureLevel is the highest feature level that the member allows the cluster to reach. It
	// is 0 if the member is unreachable.
	MaxFeatureLevel uint16 `json:"max_feature_level" msgpack:"max_feature_level"`
	// Quarantine is the reason that the member cannot become leader, or empty if it can.
	Quarantine string `json:"quarantine,omitempty" msgpack:"quarantine"`
	// ClusterTLS is the member's --cluster-tls mode: "off", "accept", "prefer" or "require". It is
	// empty if the member is unreachable.
	ClusterTLS string `json:"cluster_tls,omitempty" msgpack:"cluster_tls"`
	// Warning names the member's ports that are open to other hosts without a login, and the remedy.
	Warning string `json:"warning,omitempty" msgpack:"warning"`
	// DiskStall describes the operation that the member's disk has not finished for a second or
	// more. It is empty if the disk responds.
	DiskStall string `json:"disk_stall,omitempty" msgpack:"disk_stall"`
	// StorageProblem tells why the member cannot store entries or a snapshot, if it cannot.
	StorageProblem string `json:"storage_problem,omitempty" msgpack:"storage_problem"`
	// Stop tells whether the member is about to be stopped. It is empty if the member is unreachable,
	// or runs release 0.5.0 or earlier and is not drained.
	Stop string `json:"stop,omitempty" msgpack:"stop"`
}

// The values of MemberStatus.Stop. A stop guard is the command that waits until a node may stop.
const (
	StopNone     = "none"
	StopWaiting  = "waiting"  // the member's stop guard runs
	StopImminent = "imminent" // its guard has just passed
	StopAllowed  = "allowed"  // its guard passed earlier, and it has not restarted since
	StopDrained  = "drained"  // it is drained, and no guard runs
)

// LeftBehind reports whether the member's disk is full and the majority continues without it.
func (m *MemberStatus) LeftBehind() bool { return m.Short != "" && m.Alarm == "" }

// Unavailable returns why the member cannot help to form a majority, such as "is unreachable", or ""
// if it can once it has caught up.
func (m *MemberStatus) Unavailable() string {
	switch {
	case m.State == StateUnreachable:
		return "is unreachable"
	case m.DiskStall != "":
		return "has a stalled disk"
	case m.LeftBehind():
		return "has a full disk"
	case m.Quarantine != "":
		return "is quarantined"
	}
	return ""
}

func (m *MemberStatus) fields(c *codec) {
	outer, ok := c.beginNested(24)
	if !ok {
		return
	}
	c.string(&m.ID)
	c.string(&m.State)
	c.string(&m.Native)
	c.string(&m.AMQP)
	c.string(&m.HTTP)
	c.string(&m.Raft)
	c.string(&m.Gossip)
	c.uint64(&m.AppliedIndex)
	c.uint64(&m.CommitIndex)
	c.string(&m.StateHash)
	c.uint64(&m.StateHashIndex)
	c.string(&m.Version)
	c.string(&m.Alarm)
	c.string(&m.Short)
	c.uint64(&m.DiskFree)
	c.uint64(&m.MinDiskFree)
	c.uint16(&m.SupportedFeatureLevel)
	c.uint16(&m.MaxFeatureLevel)
	c.string(&m.Quarantine)
	c.string(&m.ClusterTLS)
	c.string(&m.Warning)
	c.string(&m.DiskStall)
	c.string(&m.StorageProblem)
	c.string(&m.Stop)
	c.endNested(outer)
}

// ClusterStatusRequest requests a node's ClusterStatus. On a connection that has not opened a
// channel, any node answers it, even if there is no leader.
type ClusterStatusRequest struct{ Head }

// FrameType returns TypeClusterStatus.
func (*ClusterStatusRequest) FrameType() Type { return TypeClusterStatus }

func (f *ClusterStatusRequest) fields(c *codec) { f.Head.headOnlyFields(c) }

// ClusterStatusOK is the response to ClusterStatusRequest.
type ClusterStatusOK struct {
	Reply
	ClusterStatus
}

// FrameType returns the response type for TypeClusterStatus.
func (*ClusterStatusOK) FrameType() Type { return TypeClusterStatus.Response() }

func (f *ClusterStatusOK) fields(c *codec) {
	c.begin(10)
	f.reply(c)
	c.string(&f.ClusterID)
	c.string(&f.NodeID)
	c.string(&f.Leader)
	c.uint64(&f.Term)
	n, outer := c.list(len(f.Members), MaxMembers, 1)
	if !c.encoding && n > 0 {
		f.Members = make([]MemberStatus, n)
	}
	for i := range n {
		f.Members[i].fields(c)
	}
	c.endNested(outer)
	c.uint16(&f.FeatureLevel)
	c.end()
}
