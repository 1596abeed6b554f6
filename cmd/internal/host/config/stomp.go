package config

// STOMP holds the settings for STOMP clients.
type STOMP struct {
	STOMPAddr  string `name:"stomp-addr" env:"WARREN_STOMP_ADDR" placeholder:"HOST:PORT" group:"Addresses" help:"Listen address for STOMP 1.0 to 1.2, also over WebSocket, such as 127.0.0.1:61613. Off by default."`
	STOMPSAddr string `name:"stomps-addr" env:"WARREN_STOMPS_ADDR" placeholder:"HOST:PORT" group:"Addresses" help:"Listen address for STOMP over TLS, also over WebSocket, such as :61614. Needs --tls-cert or --tls-dir. Off by default."`
}

func (s *Serve) checkSTOMP(c *check, usedBy map[string]string) {
	c.optionalAddress("stomp", s.STOMPAddr, usedBy)
	c.optionalAddress("stomps", s.STOMPSAddr, usedBy)
	if s.STOMPSAddr != "" && !s.clientTLS().Enabled() {
		c.add("stomps-addr", "needs TLS for clients, which is off; see --tls-cert and --client-tls, or use --stomp-addr")
	}
}
