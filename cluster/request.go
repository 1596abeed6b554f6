package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/cluster/internal/latency"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/space"
	"github.com/warrenmq/warren/cluster/internal/transport"
)

// requestOp is the type of a node-to-node request. A stream of kind transport.KindRequest carries
// one request and its reply, each a 4-byte length followed by a msgpack array. The arrays cannot
// gain fields, because msgpack requires their exact field count; new fields go in replyExtension.

type requestOp uint8

const (
	// opStatus asks for the node's status.
	opStatus requestOp = 1
	// opReadIndex asks the leader for an index that covers every acknowledged entry.
	opReadIndex requestOp = 2
	// opLeaderGone asks a voter to confirm that the leader's process has exited and that the sender
	// may replace it (rule 21).
	opLeaderGone requestOp = 3
	// opDescribe asks for the node's description; see Node.Describe.
	opDescribe requestOp = 4
	// opProbeDisk asks a voter to time an fsync and to report whether it could lead (rule 19).
	opProbeDisk requestOp = 5
	// opProbeMajority asks a voter whether it can connect to a majority without the sender.
	opProbeMajority requestOp = 6
	// opReportSpace tells the leader about the sender's disk, and asks whether the sender is spare.
	opReportSpace requestOp = 7
	// opMeasureLatency asks a voter to time its disk and its links to the other followers (rule 35).
	opMeasureLatency requestOp = 8
	// opEcho asks a node to send back all that it receives after its reply, within requestTimeout.
	opEcho requestOp = 9
	// opLeave asks the leader to remove the sender. It succeeds once the removal is committed.
	opLeave requestOp = 10
)

const (
	maxRequest     = 4096            // bytes
	requestTimeout = 5 * time.Second // for one request and its reply
)

// unsupportedRequest begins the error for an unknown requestOp. Its wording is part of the protocol.
const unsupportedRequest = "unsupported request type "

type request struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack  struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	Op        requestOp
	Server    string // for opLeaderGone: the leader that is suspected to have exited
	LastTerm  uint64 // for opLeaderGone: the term of the sender's last log entry
	LastIndex uint64

	extension requestExtension // encoded separately, after the request's msgpack array
}

// requestExtension is to a request what replyExtension is to a reply.
type requestExtension struct {
	Space space.Report `msgpack:"space,omitempty"` // for opReportSpace
}

type reply struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack               struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	Error                  string
	Member                 peer.WireMember
	Voter, Leader          bool
	AppliedIndex           uint64
	CommitIndex            uint64
	LastIndex              uint64
	LastTerm               uint64
	Term                   uint64
	StateHash              uint64
	HashIndex              uint64
	Quarantined            string
	KnowsLeader, SawLeader bool   // whether a leader is known now, and whether one was seen since startup
	Index                  uint64 // the answer to opReadIndex
	Gone                   bool   // the answer to opLeaderGone: true if the leader has exited
	Resources              wireResources
	NotMember              bool // set by the leader if the sender is not a member

	extension replyExtension // encoded separately, after the reply's msgpack array
}

// replyExtension holds the fields added to a reply since the first release, which neither sends
// nor reads it. It is a msgpack map, so fields can be added; a missing one is zero.
type replyExtension struct {
	MaxFeatureLevel uint16  `msgpack:"max_level,omitempty"`
	Incomplete      bool    `msgpack:"incomplete,omitempty"` // messages are missing from the state
	TLS             TLSMode `msgpack:"tls,omitempty"`
	Warning         string  `msgpack:"warning,omitempty"`
	Stop            string  `msgpack:"stop,omitempty"`
	Description     []byte  `msgpack:"description,omitempty"` // the answer to opDescribe
	StorageProblem  string  `msgpack:"storage_problem,omitempty"`
	// FreeAfterRefusal is set by a node that has refused a snapshot for lack of disk space. It is
	// installCopies times the size of the largest snapshot that may fit.
	FreeAfterRefusal *uint64 `msgpack:"free_after_refusal,omitempty"`

	SpareSpace *uint64 `msgpack:"spare_space,omitempty"` // see Node.spareLogSpace
	MemoryFull bool    `msgpack:"memory_full,omitempty"`

	AwaitedSnapshot string `msgpack:"awaited_snapshot,omitempty"` // see Node.AwaitedSnapshot
	ReachesMajority bool   `msgpack:"reaches_majority,omitempty"` // the answer to opProbeMajority

	DiskStall   string        `msgpack:"disk_stall,omitempty"`
	DiskLatency time.Duration `msgpack:"disk_latency,omitempty"` // the answer to opProbeDisk
	DiskFull    bool          `msgpack:"disk_full,omitempty"`
	LeftBehind  bool          `msgpack:"left_behind,omitempty"` // see Node.leftBehind

	Space   *space.Verdict  `msgpack:"space,omitempty"`   // the answer to opReportSpace
	Latency latency.Figures `msgpack:"latency,omitempty"` // the answer to opMeasureLatency
}

type wireResources struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack              struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	Alarm, Short          string
	DiskFree, MinDiskFree uint64
}

// writeMessage writes one message made of consecutive msgpack values.
func writeMessage(w io.Writer, values ...any) error {
	var body bytes.Buffer
	err := msgpack.NewEncoder(&body).EncodeMulti(values...)
	if err != nil {
		return err
	}
	b := body.Bytes()
	if len(b) > maxRequest {
		return fmt.Errorf("message of %d bytes exceeds %d", len(b), maxRequest)
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	return err
}

// readMessage reads one message and decodes its first value into v. Any further values in the
// message are decoded into optional, in order.
func readMessage(r io.Reader, v any, optional ...any) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > maxRequest {
		return fmt.Errorf("message of %d bytes exceeds %d", n, maxRequest)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}
	body := bytes.NewReader(b)
	d := msgpack.NewDecoder(body)
	err := d.Decode(v)
	for ; err == nil && len(optional) > 0 && body.Len() > 0; optional = optional[1:] {
		err = d.Decode(optional[0])
	}
	return err
}

// sendRequest sends one request to a server and returns its reply.
func (n *Node) sendRequest(ctx context.Context, server string, q request) (reply, error) {
	c, r, err := n.openRequest(ctx, server, q)
	if err == nil {
		_ = c.Close()
	}
	return r, err
}

// openRequest is like sendRequest, but leaves the connection open if it succeeds.
func (n *Node) openRequest(ctx context.Context, server string, q request) (c net.Conn, r reply, err error) {
	if c, err = n.DialStream(ctx, server, StreamKind(transport.KindRequest)); err != nil {
		return nil, r, err
	}
	if r, err = exchange(ctx, c, q); err != nil {
		_ = c.Close()
	}
	return c, r, err
}

func exchange(ctx context.Context, c net.Conn, q request) (r reply, err error) {
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	_ = c.SetDeadline(time.Now().Add(requestTimeout))
	if ctx.Err() != nil {
		return r, ctx.Err()
	}
	if err := writeMessage(c, &q, &q.extension); err != nil {
		return r, err
	}
	if err := readMessage(c, &r, &r.extension); err != nil {
		return r, err
	}
	if r.Error != "" {
		return r, errors.New(r.Error)
	}
	return r, nil
}

// serveRequest answers one request and closes the connection.
func (n *Node) serveRequest(from peer.Member, c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(requestTimeout))
	var q request
	if err := readMessage(c, &q, &q.extension); err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, requestTimeout)
	defer cancel()
	var r reply
	switch q.Op {
	case opStatus:
		r = n.statusReply()
		r.NotMember = r.Leader && !n.isMember(from.Server)
		r.extension.AwaitedSnapshot = n.transport.AwaitedSnapshot()
	case opReadIndex:
		index, err := n.readIndex(ctx)
		if r.Index = index; err != nil {
			r.Error = err.Error()
		}
	case opLeaderGone:
		r.Gone = n.crashes.confirmCrash(ctx, from.Server, q)
		if l := n.Leadership(); r.Gone && l.Server == q.Server {
			n.reasons.leaderExited(l)
		}
	case opProbeDisk:
		r = n.probeReply()
	case opProbeMajority:
		r.extension.ReachesMajority = n.reachesMajorityWithout(from.Server)
	case opReportSpace:
		r = n.spaceReply(from.Server, q.extension.Space)
	case opMeasureLatency:
		r = n.latencyReply(ctx, from.Server)
	case opEcho:
		defer latency.Echo(c)
	case opLeave:
		if err := n.commitRemoval(ctx, from.Server); err != nil {
			r.Error = err.Error()
		}
	case opDescribe:
		r = n.describeReply()
	default:
		r.Error = fmt.Sprint(unsupportedRequest, q.Op)
	}
	_ = writeMessage(c, &r, &r.extension)
}
