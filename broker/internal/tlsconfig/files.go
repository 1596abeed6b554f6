package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"
)

// maxFileBytes limits the size of a file. A bundle of all public CAs has about 250 KiB.
const maxFileBytes = 1 << 20

// Files holds the paths of PEM files. Cert and Key may be the same file.
type Files struct {
	Cert string // the certificate, followed by any intermediate certificates
	Key  string // the unencrypted private key
	CA   string // the certificates that sign peers' certificates; "" for none
}

// Role identifies one of the Files.
type Role string

// The roles of the Files.
const (
	CertFile Role = "certificate"
	KeyFile  Role = "key"
	CAFile   Role = "CA"
)

// FileError reports a file that cannot be used. It never contains the file's contents.
type FileError struct {
	Role Role
	Path string // "" if contents were given in place of a path
	Err  error
}

func (e *FileError) Error() string {
	if errors.Is(e.Err, errContents) {
		return fmt.Sprintf("%s file: %v", e.Role, e.Err)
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
		return f, f.errorf("is not a regular file; give the path of a PEM file")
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
		return f, f.errorf("is larger than 1 MiB; give the path of a PEM file")
	}
	f.data = bytes.TrimPrefix(f.data, []byte("\ufeff"))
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

// blocks returns the file's PEM blocks. Text between them, indentation and any kind of line ending
// are accepted. A damaged block is an error, since the file may be partly written.
func (f file) blocks() ([]*pem.Block, error) {
	var text []byte
	for line := range bytes.Lines(bytes.ReplaceAll(f.data, []byte("\r\n"), []byte("\n"))) {
		for part := range bytes.SplitSeq(line, []byte("\r")) {
			text = append(append(text, bytes.Trim(part, " \t\n\ufeff")...), '\n')
		}
	}
	// Concatenating files that lack a final newline joins two boundary lines.
	text = bytes.ReplaceAll(text, []byte("----------BEGIN "), []byte("-----\n-----BEGIN "))
	var blocks []*pem.Block
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	switch begun := bytes.Count(text, []byte("-----BEGIN ")); {
	case len(bytes.TrimSpace(text)) == 0:
		return nil, f.errorf("is empty; it must be in PEM format")
	case begun == 0:
		return nil, f.errorf("is not in PEM format (ASCII text with a -----BEGIN line); " +
			"convert a DER or PKCS#12 file with openssl")
	case begun != len(blocks):
		return nil, f.errorf("has an incomplete or damaged PEM block; copy the file again")
	}
	return blocks, nil
}

// certificates returns the file's certificates, of which there is at least one.
func (f file) certificates() ([]*x509.Certificate, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	var list []*x509.Certificate
	for _, block := range blocks {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, f.errorf("has an invalid certificate at position %d: %w", len(list)+1, err)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, f.errorf("contains %.40q but no CERTIFICATE; check the path", blocks[0].Type)
	}
	return list, nil
}

// privateKey returns the file's first private key.
func (f file) privateKey() (*pem.Block, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		switch {
		case !strings.HasSuffix(block.Type, "PRIVATE KEY"):
		case strings.HasPrefix(block.Type, "ENCRYPTED"), block.Headers["DEK-Info"] != "":
			return nil, f.errorf("is encrypted; remove the passphrase with openssl pkey")
		default:
			return &pem.Block{Type: block.Type, Bytes: block.Bytes}, nil
		}
	}
	return nil, f.errorf("contains %.40q but no PRIVATE KEY; check the path", blocks[0].Type)
}

// parsePair returns the certificate chain with its key, unless the certificate has expired.
func parsePair(cert, key file, now time.Time) (*tls.Certificate, error) {
	chain, err := cert.certificates()
	if err != nil {
		return nil, err
	}
	private, err := key.privateKey()
	if err != nil {
		return nil, err
	}
	var text []byte
	for _, c := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	pair, err := tls.X509KeyPair(text, pem.EncodeToMemory(private))
	switch {
	case err != nil && strings.Contains(err.Error(), "does not match"):
		return nil, key.errorf("does not match the first certificate in %q; "+
			"use the key that the certificate was issued for", cert.path)
	case err != nil:
		return nil, key.errorf("cannot be used (%w); use an RSA, ECDSA or Ed25519 key", err)
	case now.After(chain[0].NotAfter):
		return nil, cert.errorf("expired at %s; renew the certificate", stamp(chain[0].NotAfter))
	}
	pair.Leaf = chain[0]
	return &pair, nil
}

// authorities is a parsed CA file.
type authorities struct {
	pool *x509.CertPool
	last *x509.Certificate // the certificate that expires last
}

func parseAuthorities(ca file) (*authorities, error) {
	list, err := ca.certificates()
	if err != nil {
		return nil, err
	}
	a := &authorities{pool: x509.NewCertPool(), last: list[0]}
	for _, c := range list {
		a.pool.AddCert(c)
		if c.NotAfter.After(a.last.NotAfter) {
			a.last = c
		}
	}
	return a, nil
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
