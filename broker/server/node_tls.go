package server

import (
	"fmt"
	"path/filepath"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/cluster"
)

// NodeTLS configures authentication and encryption between nodes. If Dir is set, it replaces
// Config.Cluster.TLS.
type NodeTLS struct {
	// Dir holds cluster-cert.pem, cluster-key.pem, cluster-ca.pem and gossip.keys. Changes to these
	// files take effect within two seconds.
	Dir string
	// Mode defaults to cluster.TLSRequire if Dir is set, and to cluster.TLSOff otherwise.
	Mode cluster.TLSMode
	// KeyPasswordFile holds the passphrase of cluster-key.pem, if that is encrypted.
	KeyPasswordFile string
}

// mode returns the mode in effect, or "" if t is not set.
func (t NodeTLS) mode() cluster.TLSMode {
	if t.Mode == "" && t.Dir != "" {
		return cluster.TLSRequire
	}
	return t.Mode
}

// Check returns an error if the files in Dir are needed and cannot be used.
func (t NodeTLS) Check() error { return t.load(&cluster.Config{}) }

func (t NodeTLS) configure(c *cluster.Config) error {
	if err := t.load(c); err != nil {
		return fmt.Errorf("--tls-dir: %w", err)
	}
	return nil
}

// load reads the files and sets c.TLS.
func (t NodeTLS) load(c *cluster.Config) error {
	switch t.Mode = t.mode(); {
	case t.Mode == cluster.TLSOff, t.Mode == "":
		return nil
	case t.Dir == "":
		return fmt.Errorf("is required with --cluster-tls %s; create the directory with warren tls init", t.Mode)
	}
	files := tlsconfig.Files{Cert: filepath.Join(t.Dir, "cluster-cert.pem"),
		Key: filepath.Join(t.Dir, "cluster-key.pem"), CA: filepath.Join(t.Dir, "cluster-ca.pem"),
		Password: t.KeyPasswordFile, Use: tlsconfig.BetweenNodes}
	store, err := tlsconfig.Load(files, c.Logger)
	if err != nil {
		return err
	}
	keys, err := loadGossipKeys(filepath.Join(t.Dir, "gossip.keys"), c.Logger)
	if err != nil {
		return err
	}
	c.TLS = cluster.TLS{Mode: t.Mode, Certificate: store.Certificate, Roots: store.Roots, GossipKeys: keys.current}
	return nil
}
