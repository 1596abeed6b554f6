package native

// Range is an inclusive range of delivery tags.
type Range struct{ From, To uint64 }

// Ack acknowledges deliveries on its channel. The broker responds once the acknowledgement is
// committed and applied.
type Ack struct {
	Head
	Ranges []Range
}

// FrameType returns TypeAck.
func (*Ack) FrameType() Type { return TypeAck }

func (f *Ack) fields(c *codec) {
	c.begin(3)
	f.Head.fields(c)
	c.tagRanges(&f.Ranges)
	c.end()
}

// AppendAck is a version of Append that does not allocate.
func AppendAck(b []byte, f *Ack) []byte {
	b, at := appendHeader(b, TypeAck)
	c := codec{b: b, encoding: true}
	f.fields(&c)
	return patchLength(c.b, at)
}

// DecodeAck is a version of Decode that reuses the capacity of f.Ranges.
func DecodeAck(payload []byte, f *Ack) error {
	c := codec{b: payload}
	f.fields(&c)
	return c.finish(TypeAck)
}

// Nack rejects deliveries. With Requeue they return to their queue; otherwise they are
// dead-lettered or dropped.
type Nack struct {
	Head
	Ranges  []Range
	Requeue bool
}

// FrameType returns TypeNack.
func (*Nack) FrameType() Type { return TypeNack }

func (f *Nack) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.tagRanges(&f.Ranges)
	c.bool(&f.Requeue)
	c.end()
}

// AppendNack is a version of Append that does not allocate.
func AppendNack(b []byte, f *Nack) []byte {
	b, at := appendHeader(b, TypeNack)
	c := codec{b: b, encoding: true}
	f.fields(&c)
	return patchLength(c.b, at)
}

// UnseenNack is Nack with the field that newer clients append.
type UnseenNack struct {
	Nack
	// Unseen, with Requeue, says that the application never saw the deliveries. They then count
	// towards no delivery limit, and have no retry delay.
	Unseen bool
}

func (f *UnseenNack) fields(c *codec) {
	c.begin(5)
	f.Head.fields(c)
	c.tagRanges(&f.Ranges)
	c.bool(&f.Requeue)
	c.bool(&f.Unseen)
	c.end()
}

// SettleOK is the response to Ack and Nack.
type SettleOK struct {
	Reply
	Unknown []Range // tags in the request that matched no unacknowledged delivery; the rest took effect
}

func (f *SettleOK) fields(c *codec) {
	c.begin(5)
	f.reply(c)
	c.tagRanges(&f.Unknown)
	c.end()
}

// AppendSettleOK is a version of Append that does not allocate.
func AppendSettleOK(b []byte, f *SettleOK) []byte {
	b, at := appendHeader(b, f.FrameType())
	c := codec{b: b, encoding: true}
	f.fields(&c)
	return patchLength(c.b, at)
}

// DecodeSettleOK decodes the response to an Ack or a Nack; t is the frame's type.
func DecodeSettleOK(t Type, payload []byte, f *SettleOK) error {
	f.Of = t.Request()
	c := codec{b: payload}
	f.fields(&c)
	return c.finish(t)
}

// tagRanges encodes or decodes a list of delivery tag ranges. Decoding enforces MaxRanges for the
// whole frame, across all operations of a Tx.
func (c *codec) tagRanges(v *[]Range) {
	n, outer := c.list(len(*v), MaxRanges-c.ranges, 1)
	if !c.encoding {
		*v = (*v)[:0]
		c.ranges += n
		if n > cap(*v) {
			*v = make([]Range, 0, n)
		}
	}
	for i := range n {
		if c.encoding {
			(*v)[i].fields(c)
			continue
		}
		var r Range
		r.fields(c)
		if c.err == nil && r.To < r.From {
			c.fail("delivery tag range ends before it starts")
		}
		if c.err != nil {
			return
		}
		*v = append(*v, r)
	}
	c.endNested(outer)
}

func (r *Range) fields(c *codec) {
	outer, ok := c.beginNested(2)
	if !ok {
		return
	}
	c.uint64(&r.From)
	c.uint64(&r.To)
	c.endNested(outer)
}

// Expired tells the client that deliveries have timed out and were requeued. It precedes the Cancel
// of their consumers.
type Expired struct {
	Head
	Ranges []Range
}

// FrameType returns TypeExpired.
func (*Expired) FrameType() Type { return TypeExpired }

func (f *Expired) fields(c *codec) {
	c.begin(3)
	f.Head.fields(c)
	c.tagRanges(&f.Ranges)
	c.end()
}
