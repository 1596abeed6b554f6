package server

import (
	"cmp"
	"net"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/broker/internal/frontend/replica"
	"github.com/warrenmq/warren/broker/internal/frontend/stream"
	"github.com/warrenmq/warren/fsm"
)

// Stream configures the ports for clients of RabbitMQ's binary stream protocol. The zero value disables
// both.
type Stream struct {
	// Addr and TLSAddr are the listen addresses without and with TLS. An empty one disables that
	// listener. TLSAddr needs Config.ClientTLS.
	Addr, TLSAddr string
	// Advertise and TLSAdvertise are where clients are told to connect, such as to a load balancer.
	Advertise, TLSAdvertise StreamAddress
	// FrameMax is the frame size in bytes that clients are offered, and with that the size limit of a
	// message. The default is 1 MiB, and the maximum 8 MiB.
	FrameMax int
}

// StreamAddress is an address that stream clients connect to. An empty Host selects the address that a
// client on loopback has dialled, and for other clients the node's own host. The name that a TLS client
// has sent replaces an IP address. A zero Port selects the one that the client has reached.
type StreamAddress struct {
	Host string
	Port uint16
}

// observer passes each applied entry to the readers of streams, and then to the broker.
type observer struct {
	streams *replica.Streams
	broker  *broker.Broker
}

func (o observer) Applied(a fsm.Applied) (kept bool) {
	o.streams.Applied(&a)
	return o.broker.Applied(a)
}

func (s *Server) newStream(c *Config) *stream.Server {
	s.streams.Attach(replica.Env{Machine: s.machine, Logger: c.Logger, Unrepairable: s.broker.Unrepairable,
		SinceServed: func() time.Duration { return holder.SinceServed(s.holder) },
		KnownIndex:  func() uint64 { return holder.KnownIndex(s.holder) }})
	host := cmp.Or(remoteHost(c.Cluster.Clients.AMQP), remoteHost(c.Cluster.Clients.Native))
	return stream.NewServer(stream.Config{
		Frontend: c.frontendOptions(s.broker, s.holder, ClientDefaults{}, ""), Streams: s.streams,
		FeatureLevel: s.machine.FeatureLevel, ClusterName: s.broker.ClusterName, Members: func() int { return len(s.node.Members()) },
		Version: c.Cluster.Version, FrameMax: c.Stream.FrameMax, MaxMessage: c.AMQP.MaxMessage, MaxInFlight: c.Broker.MaxInFlight,
		Advertise: stream.Address(c.Stream.Advertise), AdvertiseTLS: stream.Address(c.Stream.TLSAdvertise), Host: host})
}

// remoteHost returns the host of an address that other machines can connect to, or "".
func remoteHost(address string) string {
	if host, _, _ := net.SplitHostPort(address); isRemote(address) && !net.ParseIP(host).IsUnspecified() {
		return host
	}
	return ""
}

// StreamAddr returns the address of the listener for the stream protocol, or "" if it is disabled.
func (s *Server) StreamAddr() string { return s.ports.bound[streamPort] }

// StreamsAddr returns the address of the listener for the stream protocol over TLS, or "" if it is
// disabled.
func (s *Server) StreamsAddr() string { return s.ports.bound[streamsPort] }
