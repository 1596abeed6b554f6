package native

// PermissionPut sets a user's permissions on a vhost, which need not be the connection's. Each
// permission is an unanchored regular expression for queue and exchange names; an empty one allows
// nothing.
type PermissionPut struct {
	Head
	Vhost     string
	User      string
	Configure string
	Write     string
	Read      string
}

// FrameType returns TypePermissionPut.
func (*PermissionPut) FrameType() Type { return TypePermissionPut }

func (f *PermissionPut) fields(c *codec) {
	c.begin(7)
	f.Head.fields(c)
	c.string(&f.Vhost)
	c.string(&f.User)
	c.string(&f.Configure)
	c.string(&f.Write)
	c.string(&f.Read)
	c.end()
}

// PermissionDelete removes a user's access to a vhost.
type PermissionDelete struct {
	Head
	Vhost string
	User  string
}

// FrameType returns TypePermissionDelete.
func (*PermissionDelete) FrameType() Type { return TypePermissionDelete }

func (f *PermissionDelete) fields(c *codec) {
	c.begin(4)
	f.Head.fields(c)
	c.string(&f.Vhost)
	c.string(&f.User)
	c.end()
}

// PermissionRow describes a user's permissions on a vhost.
type PermissionRow struct {
	Vhost     string `json:"vhost"`
	User      string `json:"user"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

func (r *PermissionRow) fields(c *codec) {
	c.begin(5)
	c.string(&r.Vhost)
	c.string(&r.User)
	c.string(&r.Configure)
	c.string(&r.Write)
	c.string(&r.Read)
	c.end()
}

// TopicPermissionPut restricts the routing keys that a user may publish with (Write) and bind with
// (Read) on a topic exchange. Both are unanchored regular expressions.
type TopicPermissionPut struct {
	Head
	Vhost    string
	User     string
	Exchange string
	Write    string
	Read     string
}

// FrameType returns TypeTopicPermissionPut.
func (*TopicPermissionPut) FrameType() Type { return TypeTopicPermissionPut }

func (f *TopicPermissionPut) fields(c *codec) {
	c.begin(7)
	f.Head.fields(c)
	c.string(&f.Vhost)
	c.string(&f.User)
	c.string(&f.Exchange)
	c.string(&f.Write)
	c.string(&f.Read)
	c.end()
}

// TopicPermissionDelete removes a user's topic permission for an exchange.
type TopicPermissionDelete struct {
	Head
	Vhost    string
	User     string
	Exchange string // empty for all exchanges of the vhost
}

// FrameType returns TypeTopicPermissionDelete.
func (*TopicPermissionDelete) FrameType() Type { return TypeTopicPermissionDelete }

func (f *TopicPermissionDelete) fields(c *codec) {
	c.begin(5)
	f.Head.fields(c)
	c.string(&f.Vhost)
	c.string(&f.User)
	c.string(&f.Exchange)
	c.end()
}

// TopicPermissionRow describes a user's topic permission for an exchange.
type TopicPermissionRow struct {
	Vhost    string `json:"vhost"`
	User     string `json:"user"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

func (r *TopicPermissionRow) fields(c *codec) {
	c.begin(5)
	c.string(&r.Vhost)
	c.string(&r.User)
	c.string(&r.Exchange)
	c.string(&r.Write)
	c.string(&r.Read)
	c.end()
}
