package config

import (
	"errors"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

// Stream holds the settings for clients of the stream protocol.
type Stream struct {
	StreamAddr  string `name:"stream-addr" env:"WARREN_STREAM_ADDR" placeholder:"HOST:PORT" group:"Addresses" help:"Listen address for RabbitMQ's binary stream protocol, such as 127.0.0.1:5552. Off by default."`
	StreamsAddr string `name:"streams-addr" env:"WARREN_STREAMS_ADDR" placeholder:"HOST:PORT" group:"Addresses" help:"Listen address for the stream protocol over TLS, such as :5551. Needs --tls-cert or --tls-dir. Off by default."`

	AdvertiseStream  string `name:"advertise-stream" env:"WARREN_ADVERTISE_STREAM" placeholder:"HOST:PORT" group:"Addresses" help:"Address that clients of --stream-addr are told to connect to, such as that of a load balancer. The host or the port may be left out. By default, it is this node's own address."`
	AdvertiseStreams string `name:"advertise-streams" env:"WARREN_ADVERTISE_STREAMS" placeholder:"HOST:PORT" group:"Addresses" help:"Address that clients of --streams-addr are told to connect to. Its host must be in the certificate. The host or the port may be left out. By default, it is this node's own address, and the name that the client has sent replaces an IP address."`

	StreamFrameMax Size `name:"stream-frame-max" env:"WARREN_STREAM_FRAME_MAX" default:"1MiB" group:"Clients" help:"Frame size that clients of the stream protocol are offered, from 4KiB to 8MiB. Raise it for messages above 1 MiB."`
}

func (s *Serve) checkStream(c *check, usedBy map[string]string) {
	c.optionalAddress("stream", s.StreamAddr, usedBy)
	c.optionalAddress("streams", s.StreamsAddr, usedBy)
	c.size("stream-frame-max", s.StreamFrameMax, 4<<10, 8<<20)
	if s.StreamsAddr != "" && !s.clientTLS().Enabled() {
		c.add("streams-addr", "needs TLS for clients, which is off; see --tls-cert and --client-tls, or use --stream-addr")
	}
	if _, err := parseStreamAddress(s.AdvertiseStream); err != nil {
		c.add("advertise-stream", "%q: %v", s.AdvertiseStream, err)
	}
	if _, err := parseStreamAddress(s.AdvertiseStreams); err != nil {
		c.add("advertise-streams", "%q: %v", s.AdvertiseStreams, err)
	}
}

// parseStreamAddress parses HOST:PORT, HOST or :PORT.
func parseStreamAddress(text string) (a server.StreamAddress, err error) {
	a.Host = strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	if strings.Contains(text, ":") && net.ParseIP(a.Host) == nil {
		if a.Host, a.Port, err = splitAddress(text); err == nil && a.Port == 0 {
			err = errors.New("the port must not be 0")
		}
	}
	if err == nil && (a.Host != "" && isWildcard(a.Host) || strings.ContainsAny(a.Host, " /")) {
		err = errors.New("the host must be a name or an address that clients can connect to")
	}
	return a, err
}

func (s *Serve) applyStream(c *server.Config) {
	c.Stream = server.Stream{Addr: s.StreamAddr, TLSAddr: s.StreamsAddr, FrameMax: int(s.StreamFrameMax.Bytes)}
	c.Stream.Advertise, _ = parseStreamAddress(s.AdvertiseStream) // checkStream has reported any error
	c.Stream.TLSAdvertise, _ = parseStreamAddress(s.AdvertiseStreams)
}
