package config

import "github.com/warrenmq/warren/broker/server"

// Access holds the settings for who may connect without a login.
type Access struct {
}

func (s *Serve) checkAccess(*check) {}

func (s *Serve) applyAccess(*server.Config) {}
