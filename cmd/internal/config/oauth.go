package config

import "github.com/warrenmq/warren/broker/server"

// OAuth holds the settings for OAuth 2 logins.
type OAuth struct {
}

func (s *Serve) checkOAuth(*check) {}

func (s *Serve) applyOAuth(*server.Config) {}
