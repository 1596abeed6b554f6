package stream

import (
	"cmp"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/replica"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/cluster/ratelog"
	"github.com/warrenmq/warren/fsm"
)

// unpackersPerVhost bounds the memory and the CPUs that a vhost's decompression takes.
const unpackersPerVhost = 2

// Config holds the dependencies and settings of a Server.
type Config struct {
	Frontend     frontend.Options // needs a Holder; NewServer sets Protocol
	Streams      *replica.Streams
	FeatureLevel func() uint16
	ClusterName  func() string
	Members      func() int // nodes in the cluster
	Version      string

	FrameMax    int    // bytes to offer, up to fsm.MaxStreamBody; 0 selects 1 MiB
	MaxMessage  uint64 // bytes; 0 for no limit but that of a frame
	MaxInFlight int    // bytes of all unanswered publishes

	// Advertise and AdvertiseTLS replace the host, the port or both of the address that clients are told
	// to connect to. Host, unless "", is the node's own for clients on other machines.
	Advertise, AdvertiseTLS Address
	Host                    string
}

// Address is where clients connect. A zero field is unset.
type Address struct {
	Host string
	Port uint16
}

// Server serves the connections of the stream protocol. It is safe for concurrent use.
type Server struct {
	*frontend.Server
	config          Config
	warning, closes ratelog.Limiter

	unpacking  fairshare.Turns // by vhost
	large      *connio.Pool    // holds the commands that are large, or store more than they carry
	lastWaiter atomic.Uint64   // of large
}

// NewServer returns a server, which the caller must close.
func NewServer(c Config) *Server {
	c.FrameMax, c.Frontend.Protocol = min(cmp.Or(c.FrameMax, defaultFrame), fsm.MaxStreamBody), protocols.Stream
	c.MaxMessage = min(cmp.Or(c.MaxMessage, fsm.MaxStreamBody), uint64(max(c.FrameMax, defaultFrame)))
	c.Frontend.HandshakeTimeout = cmp.Or(c.Frontend.HandshakeTimeout, 10*time.Second)
	s := &Server{config: c, warning: ratelog.Limiter{Burst: 10}, closes: ratelog.Limiter{Burst: 10},
		unpacking: fairshare.Turns{PerKey: unpackersPerVhost},
		large:     connio.NewPool(func() int64 { return int64(max(c.MaxInFlight/2, frame.MaxUnpacked)) }, nil)}
	s.Server = frontend.NewServer(c.Frontend, func(c *frontend.Conn) { newConnection(s, c).run() })
	return s
}

// addressFor returns the address at which a client finds every stream. Clients dial it again, until a
// node answers Open with the same address. secure is nil without TLS.
func (c *Config) addressFor(peer, local string, secure *netio.TLSInfo) Address {
	host, port, _ := net.SplitHostPort(local)
	if from, _, _ := net.SplitHostPort(peer); !net.ParseIP(from).IsLoopback() {
		host = cmp.Or(c.Host, host)
	}
	a := c.Advertise
	if secure != nil {
		a = c.AdvertiseTLS
		if net.ParseIP(host) != nil { // few certificates have an IP address
			host = cmp.Or(secure.ServerName, host)
		}
	}
	number, _ := strconv.ParseUint(port, 10, 16)
	return Address{cmp.Or(a.Host, host), cmp.Or(a.Port, uint16(number))}
}
