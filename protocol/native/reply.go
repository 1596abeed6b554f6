package native

// Reply is the start of every response, and the whole response for requests that return no data.
type Reply struct {
	Head
	Code    Code
	Message string // error description; empty if Code is OK

	// Of is the type of the request. It is encoded in the frame header, not in the payload.
	Of Type
}

// FrameType returns Of with ResponseBit set.
func (r *Reply) FrameType() Type { return r.Of.Response() }

func (r *Reply) fields(c *codec) {
	c.begin(4)
	r.reply(c)
	c.end()
}

func (r *Reply) reply(c *codec) {
	r.Head.fields(c)
	c.uint16(&r.Code)
	c.string(&r.Message)
}

// AppendReply is a version of Append that does not allocate.
func AppendReply(b []byte, r *Reply) []byte {
	b, at := appendHeader(b, r.FrameType())
	c := codec{b: b, encoding: true}
	r.fields(&c)
	return patchLength(c.b, at)
}

// DecodeReply decodes the fields common to all responses from a response of any type t.
func DecodeReply(t Type, payload []byte, r *Reply) error {
	r.Of = t.Request()
	c := codec{b: payload}
	r.fields(&c)
	return c.finish(t)
}
