package server

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/cluster"
)

// NodeTLS configures authentication and encryption between nodes. If Secret or Dir is set, it
// replaces Config.Cluster.TLS.
type NodeTLS struct {
	// Secret is a random text of at least 20 bytes that all nodes share, and from which they derive
	// their credentials. White space around it is ignored. It takes precedence over Dir.
	Secret string
	// Dir holds cluster-cert.pem, cluster-key.pem, cluster-ca.pem and gossip.keys. Changes to these
	// files take effect within two seconds.
	Dir string
	// Mode defaults to cluster.TLSRequire if Secret or Dir is set.
	Mode cluster.TLSMode
	// KeyPasswordFile holds the passphrase of cluster-key.pem, if that is encrypted.
	KeyPasswordFile string
}

const (
	// generateSecret is a shell command that writes a new secret.
	generateSecret = "sh -c 'umask 077; head -c 32 /dev/urandom | base64 >cluster.secret'"
	// minSecretSymbols is the number of different bytes below which a secret counts as guessable.
	minSecretSymbols = 6
)

// mode returns the mode in effect, or "" if t is not set.
func (t NodeTLS) mode() cluster.TLSMode {
	if t.Mode == "" && (t.Secret != "" || t.Dir != "") {
		return cluster.TLSRequire
	}
	return t.Mode
}

// Check returns an error if credentials are needed, and are missing or cannot be used.
func (t NodeTLS) Check() error {
	switch mode := t.mode(); {
	case mode == cluster.TLSOff, mode == "":
		return nil
	case t.Secret != "":
		return checkSecret(strings.TrimSpace(t.Secret))
	case t.Dir == "":
		return fmt.Errorf("is required with --cluster-tls %s, unless --tls-dir is set; generate one file for all "+
			"nodes with: %s", mode, generateSecret)
	}
	_, err := t.readDir(nil)
	return err
}

// checkSecret refuses a secret that could be guessed offline. The error never quotes it.
func checkSecret(secret string) error {
	symbols := slices.Compact(slices.Sorted(slices.Values([]byte(secret))))
	if len(secret) < cluster.MinSecretBytes || len(symbols) < minSecretSymbols {
		return fmt.Errorf("the secret could be guessed: it needs at least %d random characters; generate one file "+
			"for all nodes with: %s", cluster.MinSecretBytes, generateSecret)
	}
	return nil
}

// configure sets c.TLS, unless t is not set or off.
func (t NodeTLS) configure(c *cluster.Config) (err error) {
	switch mode := t.mode(); {
	case mode == cluster.TLSOff, mode == "":
		return nil
	case t.Secret == "" && t.Dir != "":
		if c.TLS, err = t.readDir(c.Logger); err != nil {
			return fmt.Errorf("--tls-dir: %w", err)
		}
	default:
		if err = t.Check(); err != nil {
			return fmt.Errorf("--cluster-secret-file: %w", err)
		}
		c.TLS, err = cluster.TLSFromSecret("cluster secret", strings.TrimSpace(t.Secret), "")
	}
	c.TLS.Mode = t.mode()
	return err
}

// readDir returns the credentials in Dir, without a mode.
func (t NodeTLS) readDir(log *slog.Logger) (cluster.TLS, error) {
	files := tlsconfig.Files{Cert: filepath.Join(t.Dir, "cluster-cert.pem"),
		Key: filepath.Join(t.Dir, "cluster-key.pem"), CA: filepath.Join(t.Dir, "cluster-ca.pem"),
		Password: t.KeyPasswordFile, Use: tlsconfig.BetweenNodes}
	store, err := tlsconfig.Load(files, log)
	if err != nil {
		return cluster.TLS{}, err
	}
	keys, err := loadGossipKeys(filepath.Join(t.Dir, "gossip.keys"), log)
	if err != nil {
		return cluster.TLS{}, err
	}
	return cluster.TLS{Certificate: store.Certificate, Roots: store.Roots, GossipKeys: keys.current}, nil
}
