package config

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

// NodeTLS holds the settings for encryption between nodes.
type NodeTLS struct {
	TLSDir     string `name:"tls-dir" env:"WARREN_TLS_DIR" placeholder:"DIR" group:"TLS" help:"This node's directory from warren tls init. Turns on TLS for clients and between nodes. Changed files are reloaded without a restart."`
	ClusterTLS string `name:"cluster-tls" env:"WARREN_CLUSTER_TLS" placeholder:"MODE" group:"TLS" help:"Mutual TLS and encrypted gossip between nodes: off, accept (send plain text, accept both), prefer (encrypt, accept both) or require. A running cluster adopts them in this order, with a rolling restart each. Defaults to require if --tls-dir is set."`
}

// clusterTLSMode returns the mode, or "" if it is not set.
func (s *Serve) clusterTLSMode() cluster.TLSMode {
	return cluster.TLSMode(strings.ToLower(strings.TrimSpace(s.ClusterTLS)))
}

func (s *Serve) checkNodeTLS(c *check) {
	switch mode := s.clusterTLSMode(); mode {
	case "", cluster.TLSOff:
	case cluster.TLSAccept, cluster.TLSPrefer, cluster.TLSRequire:
		if s.TLSDir == "" {
			c.add("cluster-tls", "%s requires --tls-dir; create the directory with warren tls init", mode)
		}
	default:
		c.add("cluster-tls", "%q must be one of off, accept, prefer, require", s.ClusterTLS)
	}
	if s.TLSDir == "" {
		return
	}
	if info, err := os.Stat(s.TLSDir); err != nil || !info.IsDir() {
		c.add("tls-dir", "%q is not a readable directory; give this node's directory from warren tls init", s.TLSDir)
	} else if _, err := os.Stat(filepath.Join(s.TLSDir, "ca", "active")); err == nil {
		c.add("tls-dir", "%q holds the files of the whole cluster; give this node's subdirectory", s.TLSDir)
	}
}

func (s *Serve) applyNodeTLS(c *server.Config) {
	c.NodeTLS = server.NodeTLS{Dir: s.TLSDir, Mode: s.clusterTLSMode()}
}
