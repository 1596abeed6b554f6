package native

// LimitPut sets a limit on the connection's vhost, or on a user if User is set. A negative Value
// removes the limit.
type LimitPut struct {
	Head
	User  string
	Name  string // for example, max-connections or max-queues
	Value int64
}

// FrameType returns TypeLimitPut.
func (*LimitPut) FrameType() Type { return TypeLimitPut }

func (f *LimitPut) fields(c *codec) {
	c.begin(5)
	f.Head.fields(c)
	c.string(&f.User)
	c.string(&f.Name)
	c.signed(&f.Value)
	c.end()
}

// LimitRow describes a limit on a vhost or a user.
type LimitRow struct {
	Vhost string `json:"vhost,omitempty"`
	User  string `json:"user,omitempty"`
	Name  string `json:"name"`
	Value int64  `json:"value"`
}

func (r *LimitRow) fields(c *codec) {
	c.begin(4)
	c.string(&r.Vhost)
	c.string(&r.User)
	c.string(&r.Name)
	c.signed(&r.Value)
	c.end()
}
