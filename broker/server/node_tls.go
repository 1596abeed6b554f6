package server

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/warrenmq/warren/broker/internal/tlsconfig"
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
		Key: filepath.Join(t.Dir, "cluster-key.pem"), CA: filepath.Join(t.Dir, "cluster-ca.pem")}
	store, err := tlsconfig.Load(files, c.Logger)
	if err != nil {
		return err
	}
	if err := checkNodeCertificate(store); err != nil {
		return fmt.Errorf("other nodes would reject %q (%w); copy this node's whole directory from "+
			"warren tls init", files.Cert, err)
	}
	keys, err := loadGossipKeys(filepath.Join(t.Dir, "gossip.keys"), c.Logger)
	if err != nil {
		return err
	}
	c.TLS = cluster.TLS{Mode: t.Mode, Certificate: store.Certificate, Roots: store.Roots, GossipKeys: keys.current}
	return nil
}

// checkNodeCertificate returns an error if a node with the same CAs would reject the certificate.
func checkNodeCertificate(store *tlsconfig.Store) error {
	pair := store.Certificate()
	opt := x509.VerifyOptions{Roots: store.Roots(), Intermediates: x509.NewCertPool()}
	for _, der := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			opt.Intermediates.AddCert(c)
		}
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		opt.KeyUsages = []x509.ExtKeyUsage{usage}
		_, err := pair.Leaf.Verify(opt)
		invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
		switch {
		case err == nil:
		case isInvalid && invalid.Reason == x509.Expired: // the clock may be wrong; the store has warned
		case isInvalid && invalid.Reason == x509.IncompatibleUsage:
			return errors.New("it is not valid for both server and client authentication")
		case errors.As(err, new(x509.UnknownAuthorityError)):
			return errors.New("no CA in cluster-ca.pem has signed it")
		default:
			return err
		}
	}
	return nil
}
