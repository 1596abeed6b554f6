package server

import (
	"github.com/warrenmq/warren/broker/internal/frontend/stomp"
	"github.com/warrenmq/warren/broker/internal/limit/spool"
)

// STOMP configures the ports for STOMP clients. The zero value disables both.
type STOMP struct {
	// Addr and TLSAddr are the listen addresses without and with TLS. An empty one disables that
	// listener. Both also serve WebSocket. TLSAddr needs Config.ClientTLS.
	Addr, TLSAddr string
	// Defaults apply to clients without a login or a vhost.
	Defaults ClientDefaults
	// MaxFrame, unless 0, limits the bytes of a SEND. As in RabbitMQ, it does not apply to WebSocket.
	MaxFrame int
	// BinaryWebSocket sends even valid text in binary WebSocket messages.
	BinaryWebSocket bool
}

func (s *Server) newSTOMP(bodies *spool.Spool) *stomp.Server {
	c := &s.config
	return stomp.NewServer(stomp.Config{
		Frontend:     c.frontendOptions(s.broker, s.holder, c.STOMP.Defaults, "stomp-certificate"),
		FeatureLevel: s.machine.FeatureLevel, Version: c.Cluster.Version, MaxMessage: c.AMQP.MaxMessage, Spool: bodies,
		MaxFrame: c.STOMP.MaxFrame, BinaryWebSocket: c.STOMP.BinaryWebSocket,
		WebSocketOrigins: c.WebSocketOrigins})
}

// STOMPAddr returns the address of the STOMP listener, or "" if it is disabled.
func (s *Server) STOMPAddr() string { return s.ports.bound[stompPort] }

// STOMPSAddr returns the address of the listener for STOMP over TLS, or "" if it is disabled.
func (s *Server) STOMPSAddr() string { return s.ports.bound[stompsPort] }
