package native

// Publish sends a message to an exchange. Properties is in AMQP 0-9-1 format (see AppendProperties)
// and may be nil. If Upload is nonzero, the body was sent earlier as BodyPart frames with that
// number; otherwise it is in Body. If Producer is set, the broker applies each Sequence of that
// producer at most once.
type Publish struct {
	Head
	Exchange   string
	RoutingKey string
	Properties []byte
	Body       []byte
	Upload     uint64
	Mandatory  bool
	Producer   []byte
	Sequence   uint64
}

// FrameType returns TypePublish.
func (*Publish) FrameType() Type { return TypePublish }

func (f *Publish) fields(c *codec) {
	c.begin(9)
	f.Head.fields(c)
	c.string(&f.Exchange)
	c.string(&f.RoutingKey)
	c.bytes(&f.Properties)
	c.body(&f.Body, &f.Upload)
	c.bool(&f.Mandatory)
	c.bytes(&f.Producer)
	c.uint64(&f.Sequence)
	c.end()
}

// AppendPublish is a version of Append that does not allocate.
func AppendPublish(b []byte, f *Publish) []byte {
	b, at := appendHeader(b, TypePublish)
	c := codec{b: b, encoding: true}
	f.fields(&c)
	return patchLength(c.b, at)
}

// DecodePublish is a version of Decode that allocates only the strings.
func DecodePublish(payload []byte, f *Publish) error {
	c := codec{b: payload}
	f.fields(&c)
	return c.finish(TypePublish)
}

// PublishOK is the publisher confirm. The broker sends it once the publish is committed and
// applied.
type PublishOK struct {
	Reply
	Routed    uint32 // number of queues that received the message
	Duplicate bool   // the publish was applied before; Routed is the count from that time
}

// FrameType returns the response type for TypePublish.
func (*PublishOK) FrameType() Type { return TypePublish.Response() }

func (f *PublishOK) fields(c *codec) {
	c.begin(6)
	f.reply(c)
	c.uint32(&f.Routed)
	c.bool(&f.Duplicate)
	c.end()
}

// AppendPublishOK is a version of Append that does not allocate.
func AppendPublishOK(b []byte, f *PublishOK) []byte {
	b, at := appendHeader(b, TypePublish.Response())
	c := codec{b: b, encoding: true}
	f.fields(&c)
	return patchLength(c.b, at)
}

// DecodePublishOK is a version of Decode that does not allocate for a successful response.
func DecodePublishOK(payload []byte, f *PublishOK) error {
	c := codec{b: payload}
	f.fields(&c)
	return c.finish(TypePublish.Response())
}

// Return is pushed when a mandatory message reaches no queue. It has the RID of the publish and
// precedes the response.
type Return struct {
	Head
	Code       Code
	Text       string
	Exchange   string
	RoutingKey string
	Properties []byte
	Body       []byte // nil if the body was sent, by either side, as BodyPart frames numbered Upload
	Upload     uint64
}

// FrameType returns TypeReturn.
func (*Return) FrameType() Type { return TypeReturn }

func (f *Return) fields(c *codec) {
	c.begin(8)
	f.Head.fields(c)
	c.uint16(&f.Code)
	c.string(&f.Text)
	c.string(&f.Exchange)
	c.string(&f.RoutingKey)
	c.bytes(&f.Properties)
	c.body(&f.Body, &f.Upload)
	c.end()
}

// BodyPart carries a piece of a body that exceeds MaxInlineBody or does not fit in its frame. The
// parts of an upload are sent in Offset order, before the frame that refers to Upload. A client
// chooses its own upload numbers, which must be nonzero and unique on the connection.
type BodyPart struct {
	Head
	Upload uint64
	Offset uint64
	Total  uint64
	Bytes  []byte
}

// FrameType returns TypeBodyPart.
func (*BodyPart) FrameType() Type { return TypeBodyPart }

func (f *BodyPart) fields(c *codec) {
	c.begin(6)
	f.Head.fields(c)
	c.uint64(&f.Upload)
	c.uint64(&f.Offset)
	c.uint64(&f.Total)
	c.bytes(&f.Bytes)
	c.end()
}
