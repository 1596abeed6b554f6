package tlsconfig_test

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T, f tlsconfig.Files) (*tlsconfig.Store, *tlstest.Log) {
	t.Helper()
	log := new(tlstest.Log)
	s, err := tlsconfig.Load(f, log.Logger())
	must(t, err)
	return s, log
}

// nameAfterCheck returns the name in the certificate once the store has read its files again.
func nameAfterCheck(s *tlsconfig.Store) string {
	time.Sleep(tlsconfig.CheckInterval)
	return s.Certificate().Leaf.Subject.CommonName
}

func TestBadFilesAreExplained(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	good := ca.Issue(t, "node")
	expired := ca.Issue(t, "node", tlstest.Expired)
	block := func(kind string, headers map[string]string) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: kind, Headers: headers, Bytes: []byte("secret")})
	}
	const cert, key, roots = tlsconfig.CertFile, tlsconfig.KeyFile, tlsconfig.CAFile
	for _, c := range []struct {
		role    tlsconfig.Role
		content []byte // nil removes the file
		want    string
	}{
		{cert, nil, "check the path"}, {key, nil, "check the path"}, {roots, nil, "check the path"},
		{cert, []byte("\n"), "is empty"},
		{cert, good.TLS.Leaf.Raw, "not in PEM format"},
		{cert, good.KeyPEM, "no CERTIFICATE"},
		{cert, slices.Concat(good.CertPEM, ca.CertPEM[:100]), "incomplete"},
		{cert, block("CERTIFICATE", nil), "invalid certificate at position 1"},
		{cert, expired.CertPEM, "expired at"},
		{cert, make([]byte, 1<<20+1), "larger than 1 MiB"},
		{key, good.CertPEM, "no PRIVATE KEY"},
		{key, expired.KeyPEM, "does not match"},
		{key, block("PRIVATE KEY", nil), "cannot be used"},
		{key, block("ENCRYPTED PRIVATE KEY", nil), "is encrypted"},
		{key, block("RSA PRIVATE KEY", map[string]string{"DEK-Info": "AES-128-CBC,00"}), "is encrypted"},
		{roots, tlstest.NewCA(t, "old", tlstest.Expired).CertPEM, "expired at"},
	} {
		f := ca.Write(t, good)
		if bytes.Equal(c.content, expired.CertPEM) {
			f = ca.Write(t, expired)
		}
		path := map[tlsconfig.Role]string{cert: f.Cert, key: f.Key, roots: f.CA}[c.role]
		tlstest.WriteFile(t, path, c.content)
		if c.content == nil {
			must(t, os.Remove(path))
		}
		_, err := tlsconfig.Load(f, nil)
		bad, ok := errors.AsType[*tlsconfig.FileError](err)
		if !ok || bad.Role != c.role || bad.Path != path || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s file: got %v, want %q", c.role, err, c.want)
		}
	}
	_, err := tlsconfig.Load(tlsconfig.Files{Cert: t.TempDir()}, nil)
	if err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("directory: got %v", err)
	}
}

func TestOrdinaryVariationsAreAccepted(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	p := ca.Issue(t, "node")
	all := string(slices.Concat(p.KeyPEM, p.CertPEM, ca.CertPEM))
	for name, text := range map[string]string{
		"one file":          all,
		"byte order marks":  strings.ReplaceAll(all, "-----BEGIN", "\ufeff-----BEGIN"),
		"CRLF":              strings.ReplaceAll(all, "\n", "\r\n"),
		"CR":                strings.ReplaceAll(all, "\n", "\r"),
		"indented":          strings.ReplaceAll(all, "\n", " \n  "),
		"comments":          strings.ReplaceAll(all, "-----BEGIN", "\nsubject=x\n-----BEGIN"),
		"no final newlines": strings.TrimSpace(strings.ReplaceAll(all, "\n-----BEGIN", "-----BEGIN")),
	} {
		path := filepath.Join(t.TempDir(), "all.pem")
		tlstest.WriteFile(t, path, []byte(text))
		s, err := tlsconfig.Load(tlsconfig.Files{Cert: path, Key: path}, nil)
		if err != nil || len(s.Certificate().Certificate) != 2 || s.Roots() != nil {
			t.Errorf("%s: got error %v, or not two certificates and no CA", name, err)
		}
	}
}

func TestReplacedFilesAreReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, link := tlstest.NewCA(t, "ca"), filepath.Join(t.TempDir(), "..data")
		first := ca.Write(t, ca.Issue(t, "first"))
		must(t, os.Symlink(filepath.Dir(first.Cert), link))
		f := tlsconfig.Files{Cert: filepath.Join(link, "cert.pem"), Key: filepath.Join(link, "key.pem"),
			CA: filepath.Join(link, "ca.pem")}
		s, log := load(t, f)
		cert, roots := s.Certificate(), s.Roots()
		nameAfterCheck(s)
		if s.Certificate() != cert {
			t.Error("unchanged files were reloaded")
		}

		p := ca.Issue(t, "rewritten")
		tlstest.WriteFile(t, f.Cert, p.CertPEM)
		tlstest.WriteFile(t, f.Key, p.KeyPEM)
		if got := nameAfterCheck(s); got != "rewritten" {
			t.Errorf("after a rewrite in place: got %q", got)
		}

		next := ca.Write(t, ca.Issue(t, "renamed"))
		must(t, errors.Join(os.Rename(next.Cert, f.Cert), os.Rename(next.Key, f.Key)))
		if got := nameAfterCheck(s); got != "renamed" || s.Roots() != roots {
			t.Errorf("after a rename: got %q, or other CAs", got)
		}

		other := tlstest.NewCA(t, "other")
		next = other.Write(t, other.Issue(t, "swapped"))
		must(t, errors.Join(os.Symlink(filepath.Dir(next.Cert), link+"_tmp"), os.Rename(link+"_tmp", link)))
		if got := nameAfterCheck(s); got != "swapped" || !s.Roots().Equal(other.Pool()) {
			t.Errorf("after swapping the link: got %q, or the old CA", got)
		}
		if all := log.Lines(""); len(all) != 4 || len(log.Lines("reloaded")) != 4 {
			t.Errorf("got %q, want three reloads of the certificate and one of the CA", all)
		}
	})
}

func TestUnusableReplacementIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		f := ca.Write(t, ca.Issue(t, "old"))
		s, log := load(t, f)
		roots := s.Roots()
		p := ca.Issue(t, "new", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) })
		for _, step := range []struct {
			path    string
			content []byte
			want    string
		}{
			{f.Cert, p.CertPEM[:200], "incomplete"}, {f.Cert, p.CertPEM, "does not match"},
			{f.Key, p.KeyPEM, "not valid until"}, {f.CA, nil, "is empty"},
		} {
			tlstest.WriteFile(t, step.path, step.content)
			for range 3 {
				if got := nameAfterCheck(s); got != "old" || s.Roots() != roots {
					t.Fatalf("%s: the certificate is %q, or the CAs changed", step.want, got)
				}
			}
			if got := log.Lines(step.want); len(got) != 1 {
				t.Errorf("%s: logged %q", step.want, log.Lines(""))
			}
		}
		time.Sleep(time.Minute)
		if got := nameAfterCheck(s); got != "new" {
			t.Errorf("got %q after the new certificate became valid", got)
		}
	})
}

func TestExpiryIsAnnouncedDaily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		ca := tlstest.NewCA(t, "ca")
		p := ca.Issue(t, "node", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(200 * day) })
		s, log := load(t, ca.Write(t, p))
		for _, step := range []struct {
			wait          time.Duration
			soon, expired int
		}{
			{169 * day, 0, 0}, {2 * day, 1, 0}, {time.Hour, 1, 0}, {day, 2, 0},
			{28*day - 2*time.Hour, 3, 0}, {2 * time.Hour, 3, 1}, {time.Hour, 3, 1},
		} {
			time.Sleep(step.wait)
			s.Refresh()
			if len(log.Lines("expires soon")) != step.soon || len(log.Lines("has expired")) != step.expired {
				t.Fatalf("at %+v: logged %q", step, log.Lines(""))
			}
		}
	})
}
