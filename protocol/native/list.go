package native

// Values of List.Kind.
const (
	ListVhosts      = "vhosts"
	ListExchanges   = "exchanges"
	ListQueues      = "queues"
	ListBindings    = "bindings"
	ListConsumers   = "consumers"
	ListConnections = "connections"
	ListPolicies    = "policies"
	ListOperator    = "operator policies"
	ListLimits      = "limits"

	ListUsers            = "users"
	ListPermissions      = "permissions"
	ListTopicPermissions = "topic permissions"
	ListUserShovels      = "user shovels" // List.Name is the whole name of a user
)

// List requests one page of the objects of a kind in the connection's vhost. Vhosts, connections,
// limits, users and permissions are listed across all vhosts.
type List struct {
	Head
	Kind     string
	Name     string // list only objects whose name contains this string
	Page     uint32 // counted from 1; 0 means 1
	PageSize uint32 // at most MaxRows; 0 lets the broker choose
}

// FrameType returns TypeList.
func (*List) FrameType() Type { return TypeList }

func (f *List) fields(c *codec) {
	c.begin(6)
	f.Head.fields(c)
	c.string(&f.Kind)
	c.string(&f.Name)
	c.uint32(&f.Page)
	c.uint32(&f.PageSize)
	c.end()
}

// ListOK is the response to List. Each row is the encoded row struct for the requested kind; see
// AppendRow and DecodeRows.
type ListOK struct {
	Reply
	Total uint64 // number of rows on all pages
	Rows  [][]byte
}

// FrameType returns the response type for TypeList.
func (*ListOK) FrameType() Type { return TypeList.Response() }

func (f *ListOK) fields(c *codec) {
	c.begin(6)
	f.reply(c)
	c.uint64(&f.Total)
	c.rows(&f.Rows)
	c.end()
}

// rows encodes or decodes a list of rows, leaving each row as raw MessagePack.
func (c *codec) rows(rows *[][]byte) {
	n, outer := c.list(len(*rows), MaxRows, 1)
	if !c.encoding && n > 0 {
		*rows = make([][]byte, n)
	}
	for i := range n {
		if c.encoding {
			c.b = append(c.b, (*rows)[i]...)
			continue
		}
		from := c.at
		c.skip(1)
		c.left--
		(*rows)[i] = c.b[from:c.at:c.at]
	}
	c.endNested(outer)
}

// Row is a row of a ListOK or PeekOK. It is implemented by pointers to the row structs, such as
// QueueRow.
type Row interface{ fields(c *codec) }

// AppendRow appends a row's msgpack array to b.
func AppendRow(b []byte, r Row) []byte {
	c := codec{b: b, encoding: true}
	r.fields(&c)
	return c.b
}

// DecodeRow decodes a row's msgpack array into r.
func DecodeRow(raw []byte, r Row) error {
	c := codec{b: raw}
	r.fields(&c)
	return c.finish(TypeList.Response())
}

// DecodeRows decodes all rows of a list as T.
func DecodeRows[T any, P interface {
	*T
	Row
}](rows [][]byte) ([]T, error) {
	out := make([]T, len(rows))
	for i, raw := range rows {
		if err := DecodeRow(raw, P(&out[i])); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// VhostRow describes a vhost.
type VhostRow struct {
	Name     string `json:"name"`
	Queues   uint64 `json:"queues"`
	Messages uint64 `json:"messages"`
}

func (r *VhostRow) fields(c *codec) {
	c.begin(3)
	c.string(&r.Name)
	c.uint64(&r.Queues)
	c.uint64(&r.Messages)
	c.end()
}

// ExchangeRow describes an exchange.
type ExchangeRow struct {
	Vhost      string `json:"vhost"`
	Name       string `json:"name"`
	Kind       string `json:"type"`
	Durable    bool   `json:"durable"`
	AutoDelete bool   `json:"auto_delete"`
	Internal   bool   `json:"internal"`
	Arguments  []byte `json:"-"`
}

func (r *ExchangeRow) fields(c *codec) {
	c.begin(7)
	c.string(&r.Vhost)
	c.string(&r.Name)
	c.string(&r.Kind)
	c.bool(&r.Durable)
	c.bool(&r.AutoDelete)
	c.bool(&r.Internal)
	c.bytes(&r.Arguments)
	c.end()
}

// QueueRow describes a queue.
type QueueRow struct {
	Vhost          string `json:"vhost"`
	Name           string `json:"name"`
	Durable        bool   `json:"durable"`
	Exclusive      bool   `json:"exclusive"`
	AutoDelete     bool   `json:"auto_delete"`
	Arguments      []byte `json:"-"`
	Messages       uint64 `json:"messages"` // ready plus unacknowledged
	Ready          uint64 `json:"messages_ready"`
	Unacknowledged uint64 `json:"messages_unacknowledged"`
	MessageBytes   uint64 `json:"message_bytes"`
	Consumers      uint32 `json:"consumers"`
	Paused         bool   `json:"-"`

	// Older brokers leave these zero.
	OldestReadyAgeSeconds uint64 `json:"oldest_ready_age_seconds"`
	EmptyInSeconds        uint64 `json:"empty_in_seconds,omitempty"` // an estimate; 0 if there is none
	FallingBehind         bool   `json:"falling_behind,omitempty"`
	Scheduled             uint64 `json:"messages_scheduled,omitempty"`
}

func (r *QueueRow) fields(c *codec) {
	c.begin(16)
	c.string(&r.Vhost)
	c.string(&r.Name)
	c.bool(&r.Durable)
	c.bool(&r.Exclusive)
	c.bool(&r.AutoDelete)
	c.bytes(&r.Arguments)
	c.uint64(&r.Messages)
	c.uint64(&r.Ready)
	c.uint64(&r.Unacknowledged)
	c.uint64(&r.MessageBytes)
	c.uint32(&r.Consumers)
	c.bool(&r.Paused)
	c.uint64(&r.OldestReadyAgeSeconds)
	c.uint64(&r.EmptyInSeconds)
	c.bool(&r.FallingBehind)
	c.uint64(&r.Scheduled)
	c.end()
}

// BindingRow describes a binding.
type BindingRow struct {
	Vhost           string `json:"vhost"`
	Source          string `json:"source"`
	DestinationKind uint8  `json:"destination_kind"` // ToQueue or ToExchange
	Destination     string `json:"destination"`
	BindingKey      string `json:"routing_key"`
	Arguments       []byte `json:"-"`
}

func (r *BindingRow) fields(c *codec) {
	c.begin(6)
	c.string(&r.Vhost)
	c.string(&r.Source)
	c.uint8(&r.DestinationKind)
	c.string(&r.Destination)
	c.string(&r.BindingKey)
	c.bytes(&r.Arguments)
	c.end()
}

// ConsumerRow describes a consumer.
type ConsumerRow struct {
	Vhost          string `json:"vhost"`
	Queue          string `json:"queue"`
	ConsumerTag    string `json:"consumer_tag"`
	Connection     string `json:"connection"` // matches ConnectionRow.ID
	Channel        uint32 `json:"channel"`
	AutoAck        bool   `json:"auto_ack"`
	Exclusive      bool   `json:"exclusive"`
	Prefetch       uint32 `json:"prefetch_count"`
	Unacknowledged uint64 `json:"messages_unacknowledged"`
}

func (r *ConsumerRow) fields(c *codec) {
	c.begin(9)
	c.string(&r.Vhost)
	c.string(&r.Queue)
	c.string(&r.ConsumerTag)
	c.string(&r.Connection)
	c.uint32(&r.Channel)
	c.bool(&r.AutoAck)
	c.bool(&r.Exclusive)
	c.uint32(&r.Prefetch)
	c.uint64(&r.Unacknowledged)
	c.end()
}

// ConnectionRow describes a client connection.
type ConnectionRow struct {
	ID          string `json:"id"`
	ClientName  string `json:"client_name"`
	Peer        string `json:"peer"` // client's network address
	Vhost       string `json:"vhost"`
	User        string `json:"user"`
	Protocol    string `json:"protocol"` // native or amqp 0-9-1
	Channels    uint32 `json:"channels"`
	ConnectedAt uint64 `json:"connected_at"` // Unix time in ms
	// State is running, flow, blocking, blocked or closing. It is empty if the leader is older.
	State string `json:"state"`
	// Wait says in words why the connection's publishes wait, and Advice what to do about it.
	Wait   string `json:"wait,omitempty"`
	Advice string `json:"advice,omitempty"`
}

func (r *ConnectionRow) fields(c *codec) {
	c.begin(11)
	c.string(&r.ID)
	c.string(&r.ClientName)
	c.string(&r.Peer)
	c.string(&r.Vhost)
	c.string(&r.User)
	c.string(&r.Protocol)
	c.uint32(&r.Channels)
	c.uint64(&r.ConnectedAt)
	c.string(&r.State)
	c.string(&r.Wait)
	c.string(&r.Advice)
	c.end()
}

// UserShovelRow names a shovel that a user has set, or that runs as that user.
type UserShovelRow struct {
	Vhost   string `json:"vhost"`
	Name    string `json:"name"`
	Warning string `json:"warning"` // empty unless the user is deleted or has lost access
}

func (r *UserShovelRow) fields(c *codec) {
	c.begin(3)
	c.string(&r.Vhost)
	c.string(&r.Name)
	c.string(&r.Warning)
	c.end()
}
