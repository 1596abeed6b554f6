package config

import "github.com/warrenmq/warren/broker/server"

// NodeTLS holds the settings for encryption between nodes.
type NodeTLS struct {
	TLSDir string `name:"tls-dir" env:"WARREN_TLS_DIR" placeholder:"DIR" group:"TLS" help:"This node's directory from warren tls init."`
}

func (s *Serve) checkNodeTLS(*check) {}

func (s *Serve) applyNodeTLS(*server.Config) {}
