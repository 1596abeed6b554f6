package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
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
	files   Files
	log     *slog.Logger
	current atomic.Pointer[loaded]

	mu                 sync.Mutex // held while the files are read; guards the fields below
	checked            time.Time
	pairLogs, rootLogs notices
}

// loaded is a usable combination of the files' contents. It is immutable.
type loaded struct {
	id   identity
	pair *tls.Certificate // nil until Load has succeeded
	cas  *authorities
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
	s.current.Store(&loaded{cas: new(authorities)})
	pairErr, casErr := s.reload(now)
	switch {
	case casErr != nil && f.Use != ServeOnly && (pairErr == nil || errors.Is(pairErr, errUnknownCA)):
		return nil, casErr
	case pairErr != nil:
		return nil, pairErr
	case casErr != nil:
		s.rootLogs.problem = casErr.Error()
		log.Warn("cannot complete the TLS certificate's chain from the CA file", "error", casErr)
	}
	if leaf := s.current.Load().pair.Leaf; now.Before(leaf.NotBefore) {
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
	return s.current.Load().pair
}

// Roots returns the current CAs, or nil if there is no CA file. The caller must not modify them.
// The pointer changes only when the file does.
func (s *Store) Roots() *x509.CertPool {
	s.Refresh()
	return s.trusted().pool
}

func (s *Store) trusted() *authorities {
	if s.files.Use == ServeOnly {
		return new(authorities)
	}
	return s.current.Load().cas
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
	old := s.current.Load()
	pairErr, casErr := s.reload(now)
	current := s.current.Load()
	if s.report(&s.pairLogs, current.pair != old.pair, pairErr) {
		s.log.Info("reloaded TLS certificate", "file", s.files.Cert, "expires", stamp(current.pair.Leaf.NotAfter))
	}
	if s.report(&s.rootLogs, current.cas != old.cas, casErr) {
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

// reload puts the files in use. If they are not usable together, it tries the certificate with the
// old CAs, and then the old certificate with the CAs. The errors tell what was left out.
func (s *Store) reload(now time.Time) (pairErr, casErr error) {
	old := s.current.Load()
	cas, casErr := s.readAuthorities(old.cas, now)
	id, pairErr := readIdentity(s.files)
	if pairErr == nil {
		pairErr = s.use(id, cas, now)
		if pairErr != nil && old.pair != nil && s.use(id, old.cas, now) == nil {
			return nil, pairErr
		}
	}
	if pairErr != nil && old.pair != nil {
		casErr = cmp.Or(casErr, s.use(old.id, cas, now))
	}
	return pairErr, casErr
}

// use checks a combination of files and makes it the current one.
func (s *Store) use(id identity, cas *authorities, now time.Time) error {
	old := s.current.Load()
	running := old.pair != nil
	same := running && id.equal(old.id)
	if same && cas == old.cas {
		return nil
	}
	pair, err := id.parse(cas.list)
	switch {
	case err != nil:
		return err
	case same:
		if slices.EqualFunc(pair.Certificate, old.pair.Certificate, bytes.Equal) {
			pair = old.pair
		}
	case now.After(pair.Leaf.NotAfter):
		return id.cert.errorf("expired at %s; renew the certificate", stamp(pair.Leaf.NotAfter))
	case running && now.Before(pair.Leaf.NotBefore):
		return id.cert.errorf("is not valid until %s and will be loaded then", stamp(pair.Leaf.NotBefore))
	case !suitsServer(pair.Leaf) && running && suitsServer(old.pair.Leaf):
		return id.cert.errorf("is not valid for server authentication")
	case !suitsServer(pair.Leaf) && s.files.Use != BetweenNodes: // clients may not check it
		s.log.Warn("TLS certificate is not valid for server authentication", "file", s.files.Cert)
	}
	if s.files.Use == BetweenNodes {
		// At the start there is no other certificate, and the clock may be wrong.
		if err := checkMutual(pair, cas.pool); err != nil && (running || !errors.Is(err, errValidity)) {
			return id.cert.errorf("cannot be used, because other nodes would reject it: %w", err)
		}
	}
	s.current.Store(&loaded{id, pair, cas})
	return nil
}

// readAuthorities returns old if the CA file is unchanged or unusable.
func (s *Store) readAuthorities(old *authorities, now time.Time) (*authorities, error) {
	if s.files.CA == "" {
		return old, nil
	}
	ca, err := readFile(CAFile, s.files.CA)
	if s.files.Use == ServeOnly && errors.Is(err, fs.ErrNotExist) {
		return old, nil
	}
	if err != nil || old.pool != nil && bytes.Equal(ca.data, old.data) {
		return old, err
	}
	a, err := parseAuthorities(ca)
	if err != nil {
		return old, err
	}
	if now.After(a.last.NotAfter) {
		return old, ca.errorf("expired at %s; add a valid CA", stamp(a.last.NotAfter))
	}
	return a, nil
}

func (s *Store) warnOfExpiry(now time.Time) {
	s.remind(&s.pairLogs, s.files.Cert, s.current.Load().pair.Leaf, now)
	if last := s.trusted().last; last != nil {
		s.remind(&s.rootLogs, s.files.CA, last, now)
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
