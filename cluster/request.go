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
)

// A stream of kind 2 carries one request and its reply, each a length (4 bytes) and msgpack. The
// arrays are frozen, because msgpack requires their exact field count: see replyExtension.

type requestOp uint8

const (
	opStatus     requestOp = 1 // how are you?
	opReadIndex  requestOp = 2 // leader: which index must be applied to see all that was acknowledged?
	opLeaderGone requestOp = 3 // is this leader's process gone as you see it, and may I replace it? (rule 21)
)

const (
	maxRequest   = 4096            // bytes
	requestLimit = 5 * time.Second // for one request, on the side that serves it
)

type request struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack  struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	Op        requestOp
	Server    string // opLeaderGone: whom
	LastTerm  uint64 // opLeaderGone: where the log of who asks ends
	LastIndex uint64
}

type reply struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack           struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	Error              string
	Member             wireMember
	Voter, Leader      bool
	AppliedIndex       uint64
	CommitIndex        uint64
	LastIndex          uint64
	LastTerm           uint64
	Term               uint64
	StateHash          uint64
	HashIndex          uint64
	Quarantined        string
	KnowsLeader, Heard bool   // a leader is known; one was heard of since the start
	Index              uint64 // opReadIndex
	Gone               bool   // opLeaderGone
	Resources          wireResources
	Disowned           bool // who asks is no member, says the leader

	extension replyExtension // encoded after the array
}

// replyExtension holds the fields added to a reply since the first release, which neither sends
// nor reads it. It is a msgpack map, so fields can be added; a missing one is zero.
type replyExtension struct {
	MaxFeatureLevel uint16 `msgpack:"max_level,omitempty"`
	Incomplete      bool   `msgpack:"incomplete,omitempty"` // messages are missing from the state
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

// readMessage reads one message into v, and into as many of the optional values as it holds.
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

// ask sends one request to a server.
func (n *Node) ask(ctx context.Context, server string, q request) (r reply, err error) {
	c, err := n.streams.open(ctx, server, streamRequest)
	if err != nil {
		return r, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	_ = c.SetDeadline(time.Now().Add(requestLimit))
	if ctx.Err() != nil {
		return r, ctx.Err()
	}
	if err := writeMessage(c, &q); err != nil {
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

// answer serves one request.
func (n *Node) answer(from Member, c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(requestLimit))
	var q request
	if err := readMessage(c, &q); err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, requestLimit)
	defer cancel()
	var r reply
	switch q.Op {
	case opStatus:
		r = n.report()
		r.Disowned = r.Leader && !n.isMember(from.Server)
	case opReadIndex:
		index, err := n.readIndex(ctx)
		if r.Index = index; err != nil {
			r.Error = err.Error()
		}
	case opLeaderGone:
		// Who has more of the log would not vote for who asks, and has to stand itself (Raft, section 5.4.1).
		term, index := n.lastLog()
		less := q.LastTerm < term || q.LastTerm == term && q.LastIndex < index
		r.Gone = !less && !n.streams.connected(q.Server) && n.dialRefused(ctx, q.Server) && n.grantCandidacy(from.Server, q.Server)
		if l := n.Leadership(); less && l.Server == q.Server { // who asks too late says nothing about the next leader
			n.fallsBehind(from.Server, l.Term)
		}
	default:
		r.Error = fmt.Sprintf("request %d is not known here", q.Op)
	}
	_ = writeMessage(c, &r, &r.extension)
}
