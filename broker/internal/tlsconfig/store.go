package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// CheckInterval is the shortest time between two readings of a Store's files.
const CheckInterval = time.Second

// A certificate is close to expiry in the last quarter of its lifetime, but no earlier than
// expiryNotice before the end. The warning is repeated after expiryReminder.
const (
	expiryNotice   = 30 * 24 * time.Hour
	expiryReminder = 24 * time.Hour
)

// Store holds the current contents of Files. It is safe for concurrent use.
type Store struct {
	files Files
	log   *slog.Logger
	pair  atomic.Pointer[tls.Certificate]
	roots atomic.Pointer[authorities] // nil without a CA file

	mu                 sync.Mutex // held while the files are read; guards the fields below
	checked            time.Time
	cert, key, ca      []byte // the contents in use
	pairLogs, rootLogs notices
}

// notices records what has been logged about the certificate or about the CAs.
type notices struct {
	problem  string    // why the files on disk are not in use; "" if they are
	reminded time.Time // time of the last warning about expiry
}

// Load reads the files. Its errors have the type [*FileError]. log may be nil.
func Load(f Files, log *slog.Logger) (*Store, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	now := time.Now()
	s := &Store{files: f, log: log, checked: now}
	if _, err := s.loadPair(now); err != nil {
		return nil, err
	}
	if _, err := s.loadRoots(now); err != nil {
		return nil, err
	}
	if leaf := s.pair.Load().Leaf; now.Before(leaf.NotBefore) {
		log.Warn("TLS certificate is not valid yet; check this host's clock",
			"file", f.Cert, "valid_from", stamp(leaf.NotBefore))
	}
	s.warnOfExpiry(now)
	return s, nil
}

// Certificate returns the current certificate, with Leaf set. The caller must not modify it. The
// pointer changes only when the files do.
func (s *Store) Certificate() *tls.Certificate {
	s.Refresh()
	return s.pair.Load()
}

// Roots returns the current CAs, or nil if there is no CA file. The caller must not modify them.
// The pointer changes only when the file does.
func (s *Store) Roots() *x509.CertPool {
	s.Refresh()
	if a := s.roots.Load(); a != nil {
		return a.pool
	}
	return nil
}

// Refresh reloads changed files and warns of expiry, at most once per CheckInterval. Certificate
// and Roots call it; calling it periodically also gives the warnings on an idle node.
func (s *Store) Refresh() {
	if !s.mu.TryLock() {
		return
	}
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.checked) < CheckInterval {
		return
	}
	s.checked = now
	changed, err := s.loadPair(now)
	if s.report(&s.pairLogs, changed, err) {
		s.log.Info("reloaded TLS certificate", "file", s.files.Cert,
			"expires", stamp(s.pair.Load().Leaf.NotAfter))
	}
	changed, err = s.loadRoots(now)
	if s.report(&s.rootLogs, changed, err) {
		s.log.Info("reloaded TLS certificate authorities", "file", s.files.CA)
	}
	s.warnOfExpiry(now)
}

// report logs a failed reload, unless it repeats the previous one, and returns changed.
func (s *Store) report(n *notices, changed bool, err error) bool {
	switch {
	case changed:
		*n = notices{}
	case err == nil:
		n.problem = ""
	case err.Error() != n.problem:
		n.problem = err.Error()
		s.log.Warn("failed to reload TLS files; the previous ones stay in use", "error", err)
	}
	return changed
}

func (s *Store) loadPair(now time.Time) (changed bool, err error) {
	cert, err := readFile(CertFile, s.files.Cert)
	if err != nil {
		return false, err
	}
	key, err := readFile(KeyFile, s.files.Key)
	if err != nil {
		return false, err
	}
	old := s.pair.Load()
	if old != nil && bytes.Equal(cert.data, s.cert) && bytes.Equal(key.data, s.key) {
		return false, nil
	}
	pair, err := parsePair(cert, key, now)
	if err != nil {
		return false, err
	}
	if from := pair.Leaf.NotBefore; old != nil && now.Before(from) {
		return false, cert.errorf("is not valid until %s and will be loaded then", stamp(from))
	}
	s.cert, s.key = cert.data, key.data
	s.pair.Store(pair)
	return true, nil
}

func (s *Store) loadRoots(now time.Time) (changed bool, err error) {
	if s.files.CA == "" {
		return false, nil
	}
	ca, err := readFile(CAFile, s.files.CA)
	if err != nil {
		return false, err
	}
	if s.roots.Load() != nil && bytes.Equal(ca.data, s.ca) {
		return false, nil
	}
	a, err := parseAuthorities(ca)
	if err != nil {
		return false, err
	}
	if now.After(a.last.NotAfter) {
		return false, ca.errorf("expired at %s; add a valid CA", stamp(a.last.NotAfter))
	}
	s.ca = ca.data
	s.roots.Store(a)
	return true, nil
}

func (s *Store) warnOfExpiry(now time.Time) {
	s.remind(&s.pairLogs, s.files.Cert, s.pair.Load().Leaf, now)
	if a := s.roots.Load(); a != nil {
		s.remind(&s.rootLogs, s.files.CA, a.last, now)
	}
}

// remind warns if c is close to expiry, and again as soon as it has expired.
func (s *Store) remind(n *notices, path string, c *x509.Certificate, now time.Time) {
	due := now.Sub(n.reminded) >= expiryReminder
	switch left := c.NotAfter.Sub(now); {
	case left < 0 && (due || !n.reminded.After(c.NotAfter)):
		s.log.Error("TLS certificate has expired; replace the file",
			"file", path, "expired", stamp(c.NotAfter))
	case due && left < min(expiryNotice, c.NotAfter.Sub(c.NotBefore)/4):
		s.log.Warn("TLS certificate expires soon; replace the file",
			"file", path, "expires", stamp(c.NotAfter))
	default:
		return
	}
	n.reminded = now
}
