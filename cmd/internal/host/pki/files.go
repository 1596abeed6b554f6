package pki

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Names of files and directories. The package comment shows the layout.
const (
	secretsDir = "ca"
	clientsDir = "clients"
	activeFile = "active"
	sharedFile = "shared-hosts"

	caFile           = "ca.pem"
	caKeyFile        = "ca-key.pem"
	certFile         = "cert.pem"
	keyFile          = "key.pem"
	clusterCAFile    = "cluster-ca.pem"
	clusterCAKeyFile = "cluster-ca-key.pem"
	clusterCertFile  = "cluster-cert.pem"
	clusterKeyFile   = "cluster-key.pem"
	gossipFile       = "gossip.keys"
)

// Permissions of files and directories.
const (
	publicFile fs.FileMode = 0o644
	secretFile fs.FileMode = 0o600
	publicDir  fs.FileMode = 0o755
	secretDir  fs.FileMode = 0o700
)

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// dirsWith returns the subdirectories of parent that hold the named file, in order.
func dirsWith(parent, file string) (dirs []string, err error) {
	entries, err := os.ReadDir(parent)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if dir := filepath.Join(parent, e.Name()); e.IsDir() && exists(filepath.Join(dir, file)) {
			dirs = append(dirs, dir)
		}
	}
	return dirs, err
}
