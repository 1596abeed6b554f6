package config

import "github.com/warrenmq/warren/broker/server"

// ClientTLS holds the settings for TLS and the PROXY protocol for clients.
type ClientTLS struct {
}

func (s *Serve) checkClientTLS(*check) {}

func (s *Serve) applyClientTLS(*server.Config) {}
