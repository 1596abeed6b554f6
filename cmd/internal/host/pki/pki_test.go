package pki

import (
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %q", err, text)
	}
}

func newAuthority(t *testing.T) *Authority {
	t.Helper()
	a, err := Init(t.TempDir(), []Node{{"n1", []string{"One.example", "192.0.2.1"}}, {Name: "n2"}},
		Options{Shared: []string{"lb.example"}})
	must(t, err)
	must(t, a.IssueClient("alice"))
	return a
}

// reopen returns the authority as the next command would see it.
func reopen(t *testing.T, a *Authority) *Authority {
	t.Helper()
	a, err := Open(a.dir)
	must(t, err)
	return a
}

// tree holds the contents of files by their slash-separated paths.
type tree map[string]string

func readTree(t *testing.T, dir string) tree {
	t.Helper()
	files := tree{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(data)
		return err
	}))
	return files
}

// verify checks a certificate and its key in one tree against a CA file in another.
func verify(from tree, cert string, by tree, ca string, usage x509.ExtKeyUsage, host string) error {
	pair, err := tls.X509KeyPair([]byte(from[cert]), []byte(from[strings.Replace(cert, "cert.pem", "key.pem", 1)]))
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(by[ca]))
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

const (
	server = x509.ExtKeyUsageServerAuth
	client = x509.ExtKeyUsageClientAuth
)

func TestCertificatesServeOnlyTheirPurpose(t *testing.T) {
	files := readTree(t, newAuthority(t).dir)
	for _, host := range []string{"n1", "one.example", "192.0.2.1", "lb.example", "localhost", "127.0.0.1", "::1"} {
		must(t, verify(files, "n1/cert.pem", files, "ca.pem", server, host))
	}
	for _, test := range []struct {
		cert, ca string
		usage    x509.ExtKeyUsage
		host     string
		valid    bool
	}{
		{"n1/cluster-cert.pem", "n2/cluster-ca.pem", server, "", true},
		{"n1/cluster-cert.pem", "n2/cluster-ca.pem", client, "", true},
		{"clients/alice/cert.pem", "n1/ca.pem", client, "", true},
		{"n2/cert.pem", "clients/alice/ca.pem", server, "lb.example", true},
		{"n2/cert.pem", "ca.pem", server, "one.example", false},
		{"n1/cert.pem", "n2/ca.pem", client, "", false},
		{"n1/cert.pem", "n2/cluster-ca.pem", server, "", false},
		{"n1/cluster-cert.pem", "n2/ca.pem", client, "", false},
		{"clients/alice/cert.pem", "n1/cluster-ca.pem", client, "", false},
		{"clients/alice/cert.pem", "ca.pem", server, "", false},
	} {
		if err := verify(files, test.cert, files, test.ca, test.usage, test.host); (err == nil) != test.valid {
			t.Errorf("%+v: got error %v", test, err)
		}
	}
}

func TestSecretsArePrivateAndCAKeysStayOffTheNodes(t *testing.T) {
	a := newAuthority(t)
	want := []string{caFile, certFile, clusterCAFile, clusterCertFile, clusterKeyFile, gossipFile, keyFile}
	if got := slices.Sorted(maps.Keys(readTree(t, a.NodeDir("n1")))); !slices.Equal(got, want) {
		t.Errorf("got node files %v, want %v", got, want)
	}
	for path := range readTree(t, a.dir) {
		info, err := os.Stat(filepath.Join(a.dir, path))
		must(t, err)
		if strings.Contains(path, "key") && runtime.GOOS != "windows" && info.Mode().Perm() != secretFile {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
	}
}

func TestInitNeverOverwrites(t *testing.T) {
	a := newAuthority(t)
	for _, dir := range []string{a.dir, a.NodeDir("n1")} {
		before := readTree(t, dir)
		_, err := Init(dir, []Node{{Name: "n9"}}, Options{})
		wantError(t, err, "already exists")
		if !maps.Equal(before, readTree(t, dir)) {
			t.Errorf("%s was changed", dir)
		}
	}
}

func TestInvalidNamesAreRefusedBeforeWriting(t *testing.T) {
	for text, want := range map[string]string{
		"": "invalid node name", "../x": "invalid node name", "a/b": "invalid node name", "CA": "reserved",
		"clients": "reserved", "n1=": "invalid host", "n1=a,,b": "invalid host", "n1=a:5670": "without a port",
		"n1=0.0.0.0": "not a wildcard", "n1=10.0.0.256": "invalid host", "n1=bücher.example": "ASCII",
		"n1=" + strings.Repeat("a,", maxHosts) + "a": "exceed the limit",
	} {
		_, err := ParseNode(text)
		wantError(t, err, want)
	}
	dir := t.TempDir()
	_, err := Init(dir, []Node{{Name: "n1"}, {Name: "N1"}}, Options{})
	wantError(t, err, "listed twice")
	_, err = Init(dir, []Node{{Name: "n1"}}, Options{Shared: []string{"http://lb"}})
	wantError(t, err, "invalid host")
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		t.Errorf("wrote %v", entries)
	}
	_, err = Open(dir)
	wantError(t, err, "holds no CA")
}

func TestUserNameIsNeverAPath(t *testing.T) {
	a := newAuthority(t)
	for _, user := range []string{"..", ".", "../n1", `a\b`, "ü ber@example"} {
		must(t, a.IssueClient(user))
		c, err := readCertificate(filepath.Join(a.ClientDir(user), certFile))
		must(t, err)
		if c.Subject.CommonName != user || filepath.Dir(a.ClientDir(user)) != filepath.Join(a.dir, clientsDir) {
			t.Errorf("%q became %q in %s", user, c.Subject.CommonName, a.ClientDir(user))
		}
	}
	for _, user := range []string{"", "a\n", "\xff", strings.Repeat("a", maxUserBytes+1)} {
		wantError(t, a.IssueClient(user), "invalid user name")
	}
}

func TestNodesAreAddedAndRenewed(t *testing.T) {
	a := reopen(t, newAuthority(t))
	before := readTree(t, a.dir)
	a.Lifetime = 2 * CALifetime
	must(t, a.IssueNodes(Node{Name: "n1"}, Node{Name: "n3"}))
	after := readTree(t, a.dir)
	must(t, verify(after, "n1/cert.pem", before, "ca.pem", server, "one.example"))
	must(t, verify(after, "n3/cert.pem", before, "ca.pem", server, "lb.example"))
	must(t, verify(after, "n3/cluster-cert.pem", before, "n2/cluster-ca.pem", client, ""))
	if before["n1/key.pem"] == after["n1/key.pem"] || before["n2/key.pem"] != after["n2/key.pem"] {
		t.Error("want a new key for n1 only")
	}
	if _, expires, err := Describe(a.NodeDir("n1")); err != nil || !expires.Equal(a.active.clientCA.Leaf.NotAfter) {
		t.Errorf("expires at %v (%v), want with the CA", expires, err)
	}
	must(t, a.IssueNodes(Node{"n1", []string{"new.example"}}))
	if hosts, _, _ := Describe(a.NodeDir("n1")); slices.Contains(hosts, "one.example") || !slices.Contains(hosts, "new.example") {
		t.Errorf("got hosts %v, want the new one instead of the old ones", hosts)
	}
	a.active.clientCA.Leaf.NotAfter = time.Now().Add(-time.Hour)
	wantError(t, a.IssueClient("bob"), "the CA expired")
}

// accepts reports whether the nodes with the files in to accept the nodes and users in from.
func accepts(to, from tree) (nodes, gossip, clients bool) {
	return verify(from, "n1/cluster-cert.pem", to, "n2/cluster-ca.pem", client, "") == nil,
		strings.Contains(to["n2/gossip.keys"], strings.Fields(from["n1/gossip.keys"])[0]),
		verify(from, "clients/alice/cert.pem", to, "n2/ca.pem", client, "") == nil &&
			verify(from, "n1/cert.pem", to, "ca.pem", server, "one.example") == nil &&
			verify(from, "n1/cert.pem", to, "clients/alice/ca.pem", server, "192.0.2.1") == nil
}

func TestAdjacentStagesOfARotationInteroperate(t *testing.T) {
	for _, keepClientCA := range []bool{false, true} {
		a := newAuthority(t)
		trust := func(a *Authority) error { return a.TrustNew(keepClientCA) }
		first := readTree(t, a.dir)
		previous := first
		for i, stage := range []func(*Authority) error{trust, trust, (*Authority).UseNew, (*Authority).UseNew,
			(*Authority).DropOld} {
			must(t, stage(reopen(t, a)))
			now := readTree(t, a.dir)
			for _, pair := range [][2]tree{{previous, now}, {now, previous}} {
				if nodes, gossip, clients := accepts(pair[0], pair[1]); !nodes || !gossip || !clients {
					t.Errorf("step %d: nodes %t, gossip %t, clients %t", i, nodes, gossip, clients)
				}
			}
			if repeated := i == 1 || i == 3; repeated && !maps.Equal(previous, now) {
				t.Errorf("repeating a stage in step %d changed files", i)
			}
			previous = now
		}
		if nodes, gossip, clients := accepts(previous, first); nodes || gossip || clients != keepClientCA {
			t.Errorf("old credentials accepted: nodes %t, gossip %t, clients %t", nodes, gossip, clients)
		}
		if slices.Contains(slices.Collect(maps.Values(previous)), first["ca/1/cluster-ca-key.pem"]) {
			t.Error("the old CA's key remains")
		}
		must(t, trust(reopen(t, a)))
	}
}

func TestStagesRunOnlyInOrder(t *testing.T) {
	a := newAuthority(t)
	wantError(t, a.UseNew(), "no rotation is in progress")
	wantError(t, a.DropOld(), "no rotation is in progress")
	must(t, a.TrustNew(false))
	wantError(t, a.TrustNew(true), "different --keep-client-ca")
	wantError(t, a.DropOld(), "still in use")
	must(t, a.activate(a.other)) // UseNew is interrupted here
	a = reopen(t, a)
	wantError(t, a.DropOld(), "still in use")
	wantError(t, a.TrustNew(false), "not finished")
	must(t, a.UseNew())
	must(t, a.DropOld())
}

func FuzzParseNode(f *testing.F) {
	for _, seed := range []string{"n1", " n1 = A.example., [::1] ", "n_1=*.example,::ffff:10.0.0.1,fe80::1%eth0"} {
		f.Add(seed)
	}
	ca, err := newCA("CA")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := ParseNode(text)
		if err != nil {
			return
		}
		pair, err := ca.issue(n.Name, n.Hosts, time.Hour, server)
		must(t, err)
		for _, host := range n.Hosts {
			if !slices.Contains(hostsOf(pair.Leaf), host) {
				t.Errorf("%q is missing from %q", host, hostsOf(pair.Leaf))
			}
		}
		if !filepath.IsLocal(n.Name) || filepath.Base(n.Name) != n.Name {
			t.Errorf("%q is a path", n.Name)
		}
	})
}
