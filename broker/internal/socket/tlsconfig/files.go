package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/warrenmq/warren/cluster/pemfile"
)

// maxFileBytes limits the size of a file. A bundle of all public CAs has about 250 KiB.
const maxFileBytes = 1 << 20

// Files holds the paths of PEM files. Cert and Key may be the same file.
type Files struct {
	Cert     string // the certificate and any intermediate certificates, in any order
	Key      string // the private key
	Password string // one line with the passphrase of Key; "" for none
	CA       string // the certificates that sign peers' certificates and complete Cert's chain; "" for none

	// Use tells what the files must be suitable for.
	Use Use
}

// Use is a purpose of Files.
type Use int

// The purposes of Files.
const (
	VerifyClients Use = iota
	ServeOnly         // CA only completes the chain, and need not be usable
	BetweenNodes      // a peer with the same CA file must accept Cert, from a server and from a client
)

// Role identifies one of the Files.
type Role string

// The roles of the Files.
const (
	CertFile     Role = "certificate"
	KeyFile      Role = "key"
	PasswordFile Role = "passphrase"
	CAFile       Role = "CA"
)

// FileError reports a file that cannot be used. It never contains the file's contents.
type FileError struct {
	Role Role
	Path string // "" if contents were given in place of a path
	Err  error
}

func (e *FileError) Error() string {
	switch {
	case errors.Is(e.Err, errContents):
		return fmt.Sprintf("%s file: %v", e.Role, e.Err)
	case e.Role == PasswordFile: // the path may be the passphrase itself
		return fmt.Sprintf("%s file %v", e.Role, e.Err)
	}
	return fmt.Sprintf("%s file %q %v", e.Role, e.Path, e.Err)
}

func (e *FileError) Unwrap() error { return e.Err }

var errContents = errors.New("give the name of a file, not its contents")

// isContents reports whether a path is PEM text, PEM text in base64, or several lines of any text.
func isContents(path string) bool {
	return strings.Contains(path, "-----BEGIN") || strings.Contains(path, "LS0tLS1CRUdJT") ||
		strings.Contains(strings.TrimSpace(path), "\n")
}

// file is the contents of one of the Files.
type file struct {
	role Role
	path string
	data []byte
}

func (f file) errorf(format string, args ...any) error {
	return &FileError{Role: f.role, Path: f.path, Err: fmt.Errorf(format, args...)}
}

// readFile reads a regular file and removes a byte order mark.
func readFile(role Role, path string) (file, error) {
	if isContents(path) {
		return file{}, &FileError{Role: role, Err: errContents}
	}
	f := file{role: role, path: path}
	info, err := os.Stat(path) // opening a named pipe would block
	if err == nil && !info.Mode().IsRegular() {
		return f, f.errorf("is not a regular file; check the path")
	}
	if err == nil {
		f.data, err = readAtMost(path, maxFileBytes+1)
	}
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, f.errorf("cannot be read: %w; check the path", err)
	case errors.Is(err, fs.ErrPermission):
		return f, f.errorf("cannot be read: %w; make it readable for the node's user", err)
	case err != nil:
		return f, f.errorf("cannot be read: %w", err)
	case len(f.data) > maxFileBytes:
		return f, f.errorf("is larger than 1 MiB; check the path")
	}
	f.data, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), f.data) // replaces invalid text
	return f, nil
}

func readAtMost(path string, limit int64) ([]byte, error) {
	r, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, limit))
}

func (f file) certificates() ([]*x509.Certificate, error) {
	list, err := pemfile.Certificates(f.data)
	if err != nil {
		return nil, f.errorf("%w", err)
	}
	return list, nil
}

// identity is the contents of the files that make up a certificate with its key.
type identity struct{ cert, key, password file }

func readIdentity(f Files) (id identity, err error) {
	if id.cert, err = readFile(CertFile, f.Cert); err != nil {
		return id, err
	}
	if id.key, err = readFile(KeyFile, f.Key); err != nil || f.Password == "" {
		return id, err
	}
	id.password, err = readFile(PasswordFile, f.Password)
	return id, err
}

func (id identity) equal(other identity) bool {
	return bytes.Equal(id.cert.data, other.cert.data) && bytes.Equal(id.key.data, other.key.data) &&
		bytes.Equal(id.password.data, other.password.data)
}

// parse returns the certificate chain with its key. cas may complete the chain.
func (id identity) parse(cas []*x509.Certificate) (*tls.Certificate, error) {
	given, err := id.cert.certificates()
	if err != nil {
		return nil, err
	}
	passphrase, _, _ := strings.Cut(strings.ReplaceAll(string(id.password.data), "\r", "\n"), "\n")
	switch pair, err := pemfile.Pair(id.key.data, passphrase, given, cas); {
	case errors.Is(err, pemfile.ErrMismatch):
		return nil, id.key.errorf("%w in %q; use the key that the certificate was issued for", err, id.cert.path)
	case errors.Is(err, pemfile.ErrEncrypted):
		return nil, id.key.errorf("%w; give its passphrase as the first line of --tls-key-password-file", err)
	case err != nil:
		return nil, id.key.errorf("%w", err)
	default:
		return &pair, nil
	}
}

// authorities is a parsed CA file. The zero value stands for none.
type authorities struct {
	data []byte
	list []*x509.Certificate
	pool *x509.CertPool
	last *x509.Certificate // the certificate that expires last
}

func parseAuthorities(ca file) (*authorities, error) {
	list, err := ca.certificates()
	if err != nil {
		return nil, err
	}
	a := &authorities{data: ca.data, list: list, pool: x509.NewCertPool(), last: list[0]}
	for _, c := range list {
		a.pool.AddCert(c)
		if c.NotAfter.After(a.last.NotAfter) {
			a.last = c
		}
	}
	return a, nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
