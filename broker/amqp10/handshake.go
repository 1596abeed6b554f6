package amqp10

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	// RabbitMQ's client libraries choose their features by these.
	compatibleProduct = "RabbitMQ"
	compatibleVersion = "4.2.0"

	loginFrameSize = 64 << 10
	maxFrameSize   = 128 << 10
	maxSessions    = 64
	maxIdleTimeout = 30 * time.Second // replaces a longer or missing one of the client
	minIdleTimeout = 100 * time.Millisecond
)

// The codes of a SASL outcome.
const (
	saslOK      = 0
	saslRefused = 1
)

var errLoginRefused = errors.New("the login was refused")

// login runs the SASL layer, up to the exchange of the AMQP protocol headers.
func (n *connection) login() (*auth.Identity, string, error) {
	if err := n.exchangeHeader(amqp10.SASLHeader); err != nil {
		return nil, "", err
	}
	login, err := n.readCredentials()
	if err != nil {
		return nil, "", err
	}
	id, refused := n.Login(login)
	if refused != nil {
		n.refuseLogin(refused)
		return nil, "", errLoginRefused
	}
	n.sendValue(0, amqp10.TypeSASLOutcome.Of(amqp10.Ubyte.Number(saslOK)))
	return id, login.Mechanism, n.exchangeHeader(amqp10.ProtocolHeader)
}

// refuseLogin reports a failed login. Clients give up after any failure of SASL, even sys-temp. If the
// credentials were not checked, it therefore completes SASL, and closes the connection as it opens.
func (n *connection) refuseLogin(e *auth.LoginError) {
	if e.Outcome == auth.Refused {
		n.sendValue(0, amqp10.TypeSASLOutcome.Of(amqp10.Ubyte.Number(saslRefused), amqp10.Binary.Text(e.Detail)))
		return
	}
	n.sendValue(0, amqp10.TypeSASLOutcome.Of(amqp10.Ubyte.Number(saslOK)))
	if n.exchangeHeader(amqp10.ProtocolHeader) != nil {
		return
	}
	if _, err := n.reader.Next(); err == nil {
		n.sendOpen()
		n.sendValue(0, amqp10.TypeClose.Of(encodeError(amqp10.Errorf(amqp10.ConnectionForced, "%s", e.Detail))))
	}
}

func (n *connection) exchangeHeader(want string) error {
	got, err := n.reader.Header()
	if err != nil {
		return err
	}
	n.Out.Append(func(b []byte) []byte { return append(b, want...) })
	if got != want {
		return amqp10.Errorf(amqp10.FramingError, "expected the protocol header %q, got %q; clients must use SASL", want, got)
	}
	return nil
}

func (n *connection) readCredentials() (l auth.Login, err error) {
	offered := symbols("PLAIN", "ANONYMOUS")
	if n.HasCertificateUser() { // some clients prefer EXTERNAL to their password
		offered = symbols("PLAIN", "ANONYMOUS", "EXTERNAL")
	}
	v, err := n.ask(amqp10.TypeSASLMechanisms.Of(offered), amqp10.TypeSASLInit)
	response := v.Field(1).Bytes()
	l.Mechanism = strings.ToUpper(fmt.Sprintf("%.20s", v.Field(0).Bytes()))
	if l.Mechanism == "PLAIN" && len(response) == 0 {
		v, err = n.ask(amqp10.TypeSASLChallenge.Of(amqp10.Binary.Text("")), amqp10.TypeSASLResponse)
		response = v.Field(0).Bytes()
	}
	switch parts := strings.SplitN(string(response), "\x00", 4); {
	case l.Mechanism == "PLAIN" && len(parts) == 3 && (parts[0] == "" || parts[0] == parts[1]):
		l.User, l.Secret = parts[1], parts[2]
	case l.Mechanism == "ANONYMOUS":
		l = n.Defaults().Login(l.Mechanism)
	case l.Mechanism == "EXTERNAL" && n.UsesTLS():
		l.Method = auth.ByCertificate
	default:
		l.Method = auth.Malformed
	}
	return l, err
}

// ask sends a SASL frame and reads the answer.
func (n *connection) ask(question amqp10.Value, answer amqp10.Descriptor) (amqp10.Value, error) {
	n.sendValue(0, question)
	f, err := n.reader.Next()
	if err == nil && f.Body.Descriptor() != answer {
		err = amqp10.Errorf(amqp10.IllegalState, "expected the SASL frame 0x%x, got 0x%x", answer, f.Body.Descriptor())
	}
	if err != nil {
		return nil, err
	}
	return f.Body, nil
}

// open exchanges the open frames and starts the broker's session. A close may follow any error.
func (n *connection) open(id *auth.Identity, mechanism string) error {
	defer n.sendOpen()
	var o amqp10.Open
	f, err := n.reader.Next()
	if err == nil {
		err = amqp10.Decode(f.Body, &o)
	}
	n.frameSize = int(min(o.MaxFrameSize.Or(maxFrameSize), maxFrameSize))
	idle := time.Duration(o.IdleTimeout.N) * time.Millisecond
	switch {
	case err != nil:
		return err
	case n.frameSize < amqp10.MinFrameSize:
		return amqp10.Errorf(amqp10.InvalidField, "max-frame-size %d is below %d", n.frameSize, amqp10.MinFrameSize)
	case idle > 0 && idle < minIdleTimeout:
		return amqp10.Errorf(amqp10.InvalidField, "idle-time-out %v is below %v", idle, minIdleTimeout)
	}
	vhost, named := strings.CutPrefix(o.Hostname, "vhost:")
	if !named {
		vhost = n.Defaults().VhostName()
	}
	if err := checkNames(vhost); err != nil {
		return err
	}
	client := broker.Client{Name: amqp091.ShortText(string(o.Properties.Lookup("connection_name").Bytes())),
		Mechanism: mechanism, ChannelMax: maxSessions, FrameMax: uint32(n.frameSize), Heartbeat: n.server.config.Heartbeat / 2}
	client.Properties = convert.AppendField(nil, "container_id", convert.Text(amqp091.ShortText(o.ContainerID)))
	client.Properties = convert.AppendTable(client.Properties, o.Properties)
	if err := amqp091.Table(client.Properties).Check(); err != nil {
		return amqp10.Errorf(amqp10.InvalidField, "properties: %v", err)
	}
	if n.broker, err = n.Open(id, client, vhost, n); err != nil {
		if broker.AsError(err).Code == broker.Overloaded { // clients retry after no other condition
			n.CountRefusal()
			return amqp10.Errorf(amqp10.ConnectionForced, "%s", errorOf(err).Description)
		}
		return err
	}
	n.reader.MaxFrameSize = maxFrameSize
	// Only a write detects a lost client while backpressure stops the reader.
	idle = min(cmp.Or(idle, maxIdleTimeout), maxIdleTimeout)
	n.Out.Beat(idle/2, func() { n.Out.Append(func(b []byte) []byte { return append(b, amqp10.EmptyFrame...) }) })
	n.FinishHandshake(frontend.SilentPeriods * n.server.config.Heartbeat)
	return nil
}

func (n *connection) sendOpen() {
	c, key := &n.server.config, amqp10.Symbol.Text
	text := func(s string) amqp10.Value { return convert.Text(s[:min(len(s), 64)]) } // the frame has 512 bytes
	n.sendValue(0, amqp10.Append(nil, &amqp10.Open{ContainerID: c.Node, MaxFrameSize: amqp10.Some(maxFrameSize),
		ChannelMax: amqp10.Some(maxSessions - 1), IdleTimeout: amqp10.Some(uint32(c.Heartbeat.Milliseconds() / 2)),
		OfferedCapabilities: symbols("ANONYMOUS-RELAY", "LINK_PAIR_V1_0", "DELAYED_DELIVERY"),
		Properties: amqp10.Map.Of(key("product"), text(compatibleProduct), key("version"), text(compatibleVersion),
			key("platform"), text("Warren "+c.Version), key("node"), text(c.Node), key("cluster_name"), text(c.ClusterName()))}))
}

func symbols(names ...string) amqp10.Value { return arrayOf(amqp10.Symbol, names) }

func arrayOf(k amqp10.Kind, texts []string) amqp10.Value {
	list := make([]amqp10.Value, len(texts))
	for i, text := range texts {
		list[i] = k.Text(text)
	}
	return k.Array(list...)
}

// hasSymbol searches a field that holds one symbol or an array of them.
func hasSymbol(v amqp10.Value, name string) bool {
	for e := range v.Elements() {
		if string(e.Bytes()) == name {
			return true
		}
	}
	return string(v.Bytes()) == name
}
