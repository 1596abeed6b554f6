package native

// GuardLevel is the cluster's feature level from which Observe and Guard may be sent.
const GuardLevel = 8

// LevelHelloOK is HelloOK with the field that newer nodes append.
type LevelHelloOK struct {
	HelloOK
	FeatureLevel uint16 // the cluster's level as far as the node knows; 0 from older nodes
}

func (h *LevelHelloOK) fields(c *codec) {
	c.begin(11)
	h.hello(c)
	c.uint16(&h.FeatureLevel)
	c.end()
}

// Observe asks for the current state of what a request would change, without executing it.
type Observe struct {
	Head
	Type    Type   // of the request
	Payload []byte // of the request
}

// FrameType returns TypeObserve.
func (*Observe) FrameType() Type { return TypeObserve }

func (f *Observe) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.uint32((*uint32)(&f.Type))
	c.bytes(&f.Payload)
	c.end()
}

// Observation is the state of a request's target. Clients only pass it on in a Guard.
type Observation struct {
	Version uint64 // identifies the object, or the value of a setting
	Next    uint64 // for a queue, the sequence number of its next message; for a vhost, a sum over its queues
}

// ObserveOK is the response to Observe.
type ObserveOK struct {
	Reply
	Observation
}

// FrameType returns the response type for TypeObserve.
func (*ObserveOK) FrameType() Type { return TypeObserve.Response() }

func (f *ObserveOK) fields(c *codec) {
	c.begin(6)
	f.reply(c)
	c.uint64(&f.Version)
	c.uint64(&f.Next)
	c.end()
}

// Guard makes the request in the next frame, which has the same Head, safe to resend. It has no
// response. The request takes effect at most once per Client and Number.
type Guard struct {
	Head
	Client []byte // a cluster-wide unique ID of 1 to 64 bytes that is not used for publishes
	Number uint64 // increases with each request
	Repeat bool   // the request may have been sent before, so Observation limits its effect
	Observation
}

// FrameType returns TypeGuard.
func (*Guard) FrameType() Type { return TypeGuard }

func (f *Guard) fields(c *codec) {
	c.begin(7)
	f.Head.fields(c)
	c.bytes(&f.Client)
	c.uint64(&f.Number)
	c.bool(&f.Repeat)
	c.uint64(&f.Version)
	c.uint64(&f.Next)
	c.end()
}
