package config

// STOMP holds the settings for STOMP clients.
type STOMP struct {
	STOMPAddr  string `name:"stomp-addr" env:"WARREN_STOMP_ADDR" placeholder:"HOST:PORT" group:"Addresses" help:"Listen address for STOMP 1.0 to 1.2, also over WebSocket, such as 127.0.0.1:61613. Off by default."`
	STOMPSAddr string `name:"stomps-addr" env:"WARREN_STOMPS_ADDR" placeholder:"HOST:PORT" group:"Addresses" help:"Listen address for STOMP over TLS, also over WebSocket, such as :61614. Needs --tls-cert or --tls-dir. Off by default."`

	STOMPMaxFrameSize    Size   `name:"stomp-max-frame-size" env:"WARREN_STOMP_MAX_FRAME_SIZE" default:"0" group:"Clients" help:"Size of the largest SEND frame of a STOMP client that does not use WebSocket. With 0, only --max-message-size applies."`
	STOMPWebSocketFrames string `name:"stomp-websocket-frames" env:"WARREN_STOMP_WEBSOCKET_FRAMES" values:"auto,binary" default:"auto" group:"Clients" help:"Type of the WebSocket messages for STOMP clients: auto (text if the frame is valid UTF-8) or binary."`
}

func (s *Serve) checkSTOMP(c *check, usedBy map[string]string) {
	c.size("stomp-max-frame-size", s.STOMPMaxFrameSize, 0, 1<<30)
	c.oneOf("stomp-websocket-frames", s.STOMPWebSocketFrames, "auto", "binary")
	c.optionalAddress("stomp", s.STOMPAddr, usedBy)
	c.optionalAddress("stomps", s.STOMPSAddr, usedBy)
	if s.STOMPSAddr != "" && !s.clientTLS().Enabled() {
		c.add("stomps-addr", "needs TLS for clients, which is off; see --tls-cert and --client-tls, or use --stomp-addr")
	}
}
