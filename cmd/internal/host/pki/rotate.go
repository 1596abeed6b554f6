package pki

import (
	"errors"
	"path/filepath"
)

// A rotation has three stages: TrustNew, UseNew and DropOld. Nodes at adjacent stages interoperate,
// so each stage must reach every node before the next one does. The first two can be repeated.

var errNoRotation = errors.New("no rotation is in progress: start one with warren tls rotate trust")

// ReplacesClientCA reports whether a rotation is in progress that replaces the CA for clients.
func (a *Authority) ReplacesClientCA() bool {
	return a.other != nil && !a.other.clientCA.Leaf.Equal(a.active.clientCA.Leaf)
}

func (a *Authority) usesNew() bool { return a.other != nil && a.other.number < a.active.number }

// TrustNew creates new CAs and a new gossip key, and makes every directory accept them besides the
// old ones. With keepClientCA, the rotation leaves the files of clients valid.
func (a *Authority) TrustNew(keepClientCA bool) error {
	switch {
	case a.usesNew():
		return errors.New("the previous rotation is not finished: run warren tls rotate drop first")
	case a.other == nil:
		var clientCA *keyPair
		if keepClientCA {
			clientCA = a.active.clientCA
		}
		next, err := newGeneration(a.active.number+1, clientCA)
		if err != nil {
			return err
		}
		if err := next.write(a.SecretsDir()); err != nil {
			return err
		}
		a.other = next
	case keepClientCA == a.ReplacesClientCA():
		return errors.New("the rotation in progress was started with a different --keep-client-ca: repeat " +
			"that setting, or finish the rotation with warren tls rotate use")
	}
	return a.writeTrust()
}

// UseNew reissues every certificate from the new CAs, and makes the new gossip key encrypt.
func (a *Authority) UseNew() error {
	if a.other == nil {
		return errNoRotation
	}
	if !a.usesNew() {
		if err := a.activate(a.other); err != nil {
			return err
		}
	}
	if err := a.writeTrust(); err != nil {
		return err
	}
	return a.reissue()
}

// DropOld removes the old CAs and the old gossip key from every directory, and deletes their keys.
func (a *Authority) DropOld() error {
	if a.other == nil {
		return errNoRotation
	}
	errInUse := errors.New("the old CAs are still in use: run warren tls rotate use first, and copy its " +
		"result to every node")
	if !a.usesNew() {
		return errInUse
	}
	if stale, err := a.staleCertificates(); err != nil {
		return err
	} else if len(stale) > 0 {
		return errInUse
	}
	old := a.other
	a.other = nil
	err := a.writeTrust()
	if err == nil {
		err = old.remove(a.SecretsDir())
	}
	if err != nil {
		a.other = old
	}
	return err
}

// writeTrust updates the CAs and gossip keys in all directories.
func (a *Authority) writeTrust() error {
	nodes, err := a.NodeDirs()
	if err != nil {
		return err
	}
	clients, err := a.ClientDirs()
	if err != nil {
		return err
	}
	for _, dir := range nodes {
		if err := a.writeNodeTrust(dir); err != nil {
			return err
		}
	}
	for _, dir := range append(clients, a.dir) {
		if err := a.writeClientTrust(dir); err != nil {
			return err
		}
	}
	return nil
}

// staleCertificate is a certificate that the active generation has not signed.
type staleCertificate struct {
	dir, name string
	issue     func(dir, name string) error
}

func (a *Authority) staleCertificates() (stale []staleCertificate, err error) {
	nodes, err := a.NodeDirs()
	if err != nil {
		return nil, err
	}
	clients, err := a.ClientDirs()
	if err != nil {
		return nil, err
	}
	issueServer := func(dir, name string) error { return a.issueServer(dir, Node{Name: name}) }
	for _, kind := range []struct {
		dirs  []string
		file  string
		ca    *keyPair
		issue func(dir, name string) error
	}{
		{nodes, clusterCertFile, a.active.clusterCA, a.issuePeer},
		{nodes, certFile, a.active.clientCA, issueServer},
		{clients, certFile, a.active.clientCA, a.issueClient},
	} {
		for _, dir := range kind.dirs {
			c, err := readCertificate(filepath.Join(dir, kind.file))
			if err != nil {
				return nil, err
			}
			if c.CheckSignatureFrom(kind.ca.Leaf) != nil {
				stale = append(stale, staleCertificate{dir, c.Subject.CommonName, kind.issue})
			}
		}
	}
	return stale, nil
}

func (a *Authority) reissue() error {
	stale, err := a.staleCertificates()
	if err != nil {
		return err
	}
	for _, c := range stale {
		if err := c.issue(c.dir, c.name); err != nil {
			return err
		}
	}
	return nil
}
