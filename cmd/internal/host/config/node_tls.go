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
	ClusterSecretFile string `env:"WARREN_CLUSTER_SECRET_FILE" placeholder:"FILE" group:"Cluster" help:"File with a random text of at least 20 characters, the same on every node. Nodes use it to authenticate each other and encrypt their traffic. It is read at startup, and takes precedence over the cluster's certificates in --tls-dir."`

	TLSDir     string `name:"tls-dir" env:"WARREN_TLS_DIR" placeholder:"DIR" group:"TLS" help:"Directory with this node's certificates and keys, as created by warren tls init. Turns on TLS for clients and between nodes. Changed files are reloaded without a restart."`
	ClusterTLS string `name:"cluster-tls" env:"WARREN_CLUSTER_TLS" values:"off,accept,prefer,require" placeholder:"MODE" group:"TLS" help:"Mutual TLS and encrypted gossip between nodes: off, accept (send plain text, accept both), prefer (encrypt, accept both) or require. A running cluster adopts them in this order, with a rolling restart each. Defaults to require if --cluster-secret-file or --tls-dir is set. Without either, a node needs off if its Raft or gossip port is not on loopback, or if it last ran with one of them."`

	clusterSecret string // the content of ClusterSecretFile, once checked
}

// clusterTLSMode returns the mode, or "" if it is not set.
func (s *Serve) clusterTLSMode() cluster.TLSMode {
	return cluster.TLSMode(strings.ToLower(strings.TrimSpace(s.ClusterTLS)))
}

func (s *Serve) checkNodeTLS(c *check) {
	switch s.clusterTLSMode() {
	case "", cluster.TLSOff, cluster.TLSAccept, cluster.TLSPrefer, cluster.TLSRequire:
	default:
		c.add("cluster-tls", "%q must be one of off, accept, prefer, require", s.ClusterTLS)
		return
	}
	if s.ClusterSecretFile != "" && s.clusterSecret == "" { // a pipe can be read only once
		if s.clusterSecret = c.secretFile("cluster-secret-file", s.ClusterSecretFile, "secret"); s.clusterSecret == "" {
			return
		}
	}
	switch err := s.nodeTLS().Check(); {
	case isFileContents(s.TLSDir):
		c.add("tls-dir", "give the name of a directory, not the contents of a file")
	case s.TLSDir != "" && !isDir(s.TLSDir):
		c.add("tls-dir", "%q is not a readable directory; give this node's directory from warren tls init", s.TLSDir)
	case err != nil && (s.clusterSecret != "" || s.TLSDir == ""):
		c.add("cluster-secret-file", "%v", err)
	case err != nil && isDir(filepath.Join(s.TLSDir, "ca")):
		c.add("tls-dir", "%q holds the files of the whole cluster; give this node's subdirectory", s.TLSDir)
	case err != nil:
		c.add("tls-dir", "%v", err)
	}
}

// isFileContents reports whether a path is PEM text, PEM text in base64, or several lines of any
// text. Such a value may be a private key, so no message may quote it.
func isFileContents(path string) bool {
	return strings.Contains(path, "-----BEGIN") || strings.Contains(path, "LS0tLS1CRUdJT") ||
		strings.Contains(strings.TrimSpace(path), "\n")
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func (s *Serve) nodeTLS() server.NodeTLS {
	return server.NodeTLS{Secret: s.clusterSecret, Dir: s.TLSDir, Mode: s.clusterTLSMode(),
		KeyPasswordFile: s.TLSKeyPasswordFile}
}

func (s *Serve) applyNodeTLS(c *server.Config) {
	c.NodeTLS, c.NodePortsIfNeeded = s.nodeTLS(), s.nodePortsIfNeeded
}
