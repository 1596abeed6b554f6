package native

import (
	"encoding/binary"
	"fmt"
)

// Type identifies the kind of a frame. The numbers are part of the wire format and are never
// reused.
type Type uint32

// Frame types. Those without a comment are requests; a push is an unsolicited frame from the
// broker.
const (
	TypeChannelOpen     Type = 0x01
	TypeChannelClose    Type = 0x02
	TypeExchangeDeclare Type = 0x03
	TypeExchangeDelete  Type = 0x04
	TypeQueueDeclare    Type = 0x05
	TypeQueueDelete     Type = 0x06
	TypeBind            Type = 0x07
	TypeUnbind          Type = 0x08
	TypePublish         Type = 0x09
	TypeConsume         Type = 0x0a
	TypeAck             Type = 0x0b
	TypeDeliver         Type = 0x0c // sent by the broker, unsolicited
	TypeCancel          Type = 0x0d // a client request, or sent by the broker unsolicited
	TypeNack            Type = 0x0e
	TypeGet             Type = 0x0f
	TypeQos             Type = 0x10
	TypeRedirect        Type = 0x11 // sent by the broker, unsolicited
	TypeHello           Type = 0x12
	TypeHeartbeat       Type = 0x13 // sent by both sides; has no response
	TypePurge           Type = 0x14
	TypeReturn          Type = 0x15 // sent by the broker, unsolicited
	TypeFlow            Type = 0x16 // sent by the broker, unsolicited
	TypeTx              Type = 0x17
	TypeList            Type = 0x18
	TypeClusterStatus   Type = 0x19
	TypeVhostPut        Type = 0x1a
	TypeVhostDelete     Type = 0x1b
	TypeBodyPart        Type = 0x1c // a client request, or sent by the broker unsolicited
	TypePeek            Type = 0x1d
	TypeMove            Type = 0x1e
	TypePolicyPut       Type = 0x1f
	TypePolicyDelete    Type = 0x20
	TypeLimitPut        Type = 0x21

	TypeUserPut               Type = 0x22
	TypeUserDelete            Type = 0x23
	TypePermissionPut         Type = 0x24
	TypePermissionDelete      Type = 0x25
	TypeTopicPermissionPut    Type = 0x26
	TypeTopicPermissionDelete Type = 0x27
	TypeUpdateSecret          Type = 0x28

	TypeObserve Type = 0x29
	TypeGuard   Type = 0x2a // precedes a request; has no response
	TypeResume  Type = 0x2b
	TypeExpired Type = 0x2c // sent by the broker, unsolicited

	// ResponseBit is added to a request's type to form the type of its response.
	ResponseBit Type = 0x8000_0000
)

// IsResponse reports whether t is the type of a response.
func (t Type) IsResponse() bool { return t&ResponseBit != 0 }

// Request returns the type without the response bit.
func (t Type) Request() Type { return t &^ ResponseBit }

// Response returns the type of the response to a request of type t.
func (t Type) Response() Type { return t | ResponseBit }

var typeNames = [...]string{
	TypeChannelOpen: "channel.open", TypeChannelClose: "channel.close",
	TypeExchangeDeclare: "exchange.declare", TypeExchangeDelete: "exchange.delete",
	TypeQueueDeclare: "queue.declare", TypeQueueDelete: "queue.delete", TypeBind: "bind", TypeUnbind: "unbind",
	TypePublish: "basic.publish", TypeConsume: "basic.consume", TypeAck: "basic.ack", TypeDeliver: "basic.deliver",
	TypeCancel: "basic.cancel", TypeNack: "basic.nack", TypeGet: "basic.get", TypeQos: "basic.qos",
	TypeRedirect: "redirect", TypeHello: "hello", TypeHeartbeat: "heartbeat", TypePurge: "queue.purge",
	TypeReturn: "basic.return", TypeFlow: "flow", TypeTx: "tx", TypeList: "list",
	TypeClusterStatus: "cluster status", TypeVhostPut: "vhost put", TypeVhostDelete: "vhost delete",
	TypeBodyPart: "body part", TypePeek: "peek", TypeMove: "move",
	TypePolicyPut: "policy put", TypePolicyDelete: "policy delete",
	TypeLimitPut: "limit put", TypeUserPut: "user put", TypeUserDelete: "user delete",
	TypePermissionPut: "permission put", TypePermissionDelete: "permission delete",
	TypeTopicPermissionPut: "topic permission put", TypeTopicPermissionDelete: "topic permission delete",
	TypeUpdateSecret: "update secret", TypeObserve: "observe", TypeGuard: "guard", TypeResume: "resume",
	TypeExpired: "expired",
}

// String returns the name that docs/reference/native-protocol.md uses for the type.
func (t Type) String() string {
	name := ""
	if r := t.Request(); int64(r) < int64(len(typeNames)) {
		name = typeNames[r]
	}
	if name == "" {
		return fmt.Sprintf("frame type 0x%x", uint32(t))
	}
	if t.IsResponse() {
		return name + " response"
	}
	return name
}

// Sizes, in bytes, and other limits.
const (
	HeaderBytes     = 8               // size of the frame header
	DefaultFrameMax = 16<<20 + 64<<10 // maximum payload size unless Hello lowers it
	MinFrameMax     = 64 << 10        // lowest FrameMax that Hello may request
	MaxInlineBody   = 1 << 20         // largest body that may be sent without BodyPart frames
	PartBytes       = 256 << 10       // usual size of a body part; less if frames are smaller
	MaxRanges       = 65_536          // maximum number of delivery tag ranges per frame
	MaxTxOperations = 65_536          // maximum number of operations per transaction
	MaxRows         = 10_000          // maximum number of rows per List or Peek response
	MaxFilters      = 64              // maximum number of header filters per Filter
	MaxMembers      = 1_024           // maximum number of entries in a list of cluster members
	ProtocolVersion = 1               // value of Hello.Version
)

// Head is the start of every payload. RID is a request ID that the client chooses, unique among its
// requests in flight. A response repeats the RID. An unsolicited frame from the broker has RID 0,
// except for Return, which has the RID of the returned publish.
type Head struct {
	RID     uint64
	Channel uint32
}

func (h *Head) fields(c *codec) {
	c.uint64(&h.RID)
	c.uint32(&h.Channel)
}

// Frame is a decoded frame. It is implemented by pointers to this package's frame structs.
type Frame interface {
	FrameType() Type
	fields(c *codec)
}

// Append appends the encoded frame, including its header, to b.
func Append(b []byte, f Frame) []byte {
	b, at := appendHeader(b, f.FrameType())
	c := codec{b: b, encoding: true}
	f.fields(&c)
	return patchLength(c.b, at)
}

// Decode decodes a payload into f. An error wraps ErrMalformed and gives the byte offset; f may
// then be partly set.
func Decode(payload []byte, f Frame) error {
	c := codec{b: payload}
	f.fields(&c)
	return c.finish(f.FrameType())
}

func appendHeader(b []byte, t Type) ([]byte, int) {
	at := len(b)
	return binary.BigEndian.AppendUint64(b, uint64(t)<<32), at
}

func patchLength(b []byte, at int) []byte {
	binary.BigEndian.PutUint32(b[at+4:], uint32(len(b)-at-HeaderBytes))
	return b
}

// PeekHead decodes only the request ID and channel of a payload, so that a malformed request can
// still get a response. Even if it returns an error, the Head holds the fields decoded so far.
func PeekHead(payload []byte) (Head, error) {
	var h headOnly
	err := Decode(payload, &h)
	return h.Head, err
}

type headOnly struct{ Head }

func (h *headOnly) FrameType() Type { return 0 }
func (h *headOnly) fields(c *codec) {
	c.begin(2)
	h.Head.fields(c)
	c.end()
}
