//go:build clients

package directory

import (
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
)

var userNames = []string{"alice", "a*", "b(c)", "Doe, Jane", `corp\dan`, "#e+f=g", "zoë"}

// Only the service account can read groups. A bind with a DN and no password succeeds.
const slapdConfig = `include %[1]s/etc/ldap/schema/core.schema
include %[1]s/etc/ldap/schema/cosine.schema
modulepath %[1]s/usr/lib/ldap
moduleload back_mdb
moduleload memberof
TLSCertificateFile %[3]s
TLSCertificateKeyFile %[4]s
allow bind_anon_dn
sizelimit 3
database mdb
suffix o=x
directory %[2]s
dbnosync
access to attrs=userPassword by * auth
access to dn.subtree=ou=groups,o=x by dn.exact=uid=warren,o=x read
access to * by * read
`

// entries returns the directory. Its users are in team, which forms a cycle with admins.
func entries() string {
	var ldif strings.Builder
	add := func(dn, class string, attributes ...string) {
		for pair := range slices.Chunk(append([]string{"dn", dn, "objectClass", class, "objectClass", "extensibleObject"}, attributes...), 2) {
			fmt.Fprintf(&ldif, "%s:: %s\n", pair[0], base64.StdEncoding.EncodeToString([]byte(pair[1])))
		}
		ldif.WriteString("\n")
	}
	const team, admins = `cn=team (a\,b),ou=groups,o=x`, "cn=admins,ou=groups,o=x"
	add("o=x", "organization")
	add("ou=groups,o=x", "organizationalUnit")
	add("ou=elsewhere,o=x", "referral", "ref", "ldap:///o=y")
	add("uid=warren,o=x", "account", "userPassword", servicePassword, "description", "alice", "mail", "alice@x")
	members := []string{"memberOf", admins, "member", admins}
	for i, name := range userNames {
		dn := "uid=" + goldap.EscapeDN(name) + ",o=x"
		add(dn, "account", "userPassword", password, "memberOf", team, "mail", fmt.Sprint(i, "@x"), "mail", "all@x")
		members = append(members, "member", dn)
	}
	add(team, "groupOfNames", members...)
	add(admins, "groupOfNames", "member", team, "memberOf", team)
	add("uid=joiner,o=x", "account", "userPassword", password, "memberOf", admins, "memberOf", "cn=g,ou=elsewhere,o=x")
	for i := range 4 {
		add(fmt.Sprintf("cn=%d,ou=groups,o=x", i), "groupOfNames", "member", "uid=joiner,o=x")
	}
	return ldif.String()
}

type slapd struct {
	t                     *testing.T
	root, file, ca        string
	plainAddr, secureAddr string
	process               *exec.Cmd
}

func startSlapd(t *testing.T, certificate ...tlstest.Change) *slapd {
	ca, dir := tlstest.NewCA(t, "ca"), t.TempDir()
	files := ca.Write(t, ca.Issue(t, "slapd", certificate...))
	s := &slapd{t: t, root: os.Getenv("SLAPD_ROOT"), file: filepath.Join(dir, "slapd.conf"), ca: files.CA}
	tlstest.WriteFile(t, s.file, fmt.Appendf(nil, slapdConfig, s.root, dir, files.Cert, files.Key))
	load := s.command("-T", "add")
	load.Stdin = strings.NewReader(entries())
	must(t, load.Run())
	s.choosePorts()
	s.start()
	return s
}

func (s *slapd) choosePorts() {
	for _, address := range []*string{&s.plainAddr, &s.secureAddr} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(s.t, err)
		defer l.Close()
		*address = l.Addr().String()
	}
}

func (s *slapd) command(args ...string) *exec.Cmd {
	cmd := exec.Command(s.root+"/usr/sbin/slapd", append(args, "-f", s.file)...)
	libraries, _ := filepath.Glob(s.root + "/usr/lib/*-linux-*")
	cmd.Env, cmd.Stderr = []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}, s.t.Output()
	return cmd
}

func (s *slapd) urls() []string { return []string{"ldaps://" + s.secureAddr, "ldap://" + s.plainAddr} }

func (s *slapd) start() {
	s.process = s.command("-d", "none", "-h", strings.Join(s.urls(), " "))
	must(s.t, s.process.Start())
	s.t.Cleanup(s.stop)
	nodetest.Await(s.t, "slapd", func() bool {
		config := s.config()
		config.Servers, config.Plaintext = s.urls()[1:], true
		_, err := config.Check(s.t.Context())
		return err == nil
	})
}

func (s *slapd) stop() {
	_ = s.process.Process.Kill()
	_ = s.process.Wait()
}

func (s *slapd) config() server.LDAP {
	return server.LDAP{Servers: s.urls(), CAFile: s.ca, BindDN: "uid=warren,o=x", BindPassword: servicePassword,
		UserBase: "o=x", NestedGroups: true, Timeout: time.Minute,
		Grants: []string{"CN=Admins, OU=Groups, O=X => " + allRights, `cn=Team (a\2Cb),ou=groups,o=x => tag:management`}}
}

func (s *slapd) client(edits ...func(*server.LDAP)) *ldap.Client {
	config := s.config()
	for _, edit := range edits {
		edit(&config)
	}
	c, err := ldap.New(ldap.Config(config), new(net.Dialer).DialContext, slog.New(slog.DiscardHandler))
	must(s.t, err)
	s.t.Cleanup(c.Close)
	return c
}

func byPattern(c *server.LDAP)      { c.UserDN, c.UserBase = "uid={username},o=x", "" }
func byGroupSearch(c *server.LDAP)  { c.GroupBase, c.GroupFilter = "ou=groups,o=x", "(member={dn})" }
func withoutService(c *server.LDAP) { c.BindDN, c.BindPassword, c.NestedGroups = "", "", false }

func TestSlapdLogins(t *testing.T) {
	s := startSlapd(t)
	conn, err := goldap.DialURL(s.urls()[1])
	must(t, err)
	defer conn.Close()
	must(t, conn.UnauthenticatedBind("uid=alice,o=x")) // the directory does accept an empty password

	const direct, nested = "[management]", "[administrator management]"
	for mode, test := range map[string]struct {
		client *ldap.Client
		tags   string
	}{
		"LDAPS":               {s.client(func(c *server.LDAP) { c.Servers = c.Servers[:1] }), nested},
		"StartTLS":            {s.client(func(c *server.LDAP) { c.Servers = c.Servers[1:] }), nested},
		"group search":        {s.client(byGroupSearch), nested},
		"pattern":             {s.client(byPattern, withoutService), direct},
		"pattern and service": {s.client(byPattern), nested},
		"pattern and search":  {s.client(byPattern, withoutService, func(c *server.LDAP) { c.UserBase = "o=x" }), direct},
		"anonymous search":    {s.client(withoutService), direct},
	} {
		t.Run(mode, func(t *testing.T) {
			for _, name := range userNames {
				if user := expectLogin(t, test.client, name); user.Name != name || fmt.Sprint(user.Rights.Tags) != test.tags {
					t.Errorf("%s is %s with %v", name, user.Name, user.Rights.Tags)
				}
				expectRefused(t, test.client, name, "")
				expectRefused(t, test.client, name, "wrong")
			}
			for _, name := range []string{"ALICE", " alice ", "ａlice"} {
				if user := expectLogin(t, test.client, name); user.Name != "alice" {
					t.Errorf("%q is %q", name, user.Name)
				}
			}
			for _, name := range []string{"nobody", "*", "ali*", "alice)(uid=*", `\61lice`, "a,ou=elsewhere", `\`} {
				expectRefused(t, test.client, name, password)
			}
		})
	}
}

func TestSlapdSearchFindsOneUser(t *testing.T) {
	s := startSlapd(t)
	c := s.client(func(c *server.LDAP) { c.UserFilter = "(|(uid={username})(mail={username}))" })
	if user := expectLogin(t, c, "0@x"); user.Name != "alice" {
		t.Errorf("the address belongs to %q", user.Name)
	}
	expectRefused(t, c, "all@x", password)
	findsAnother := func(c *server.LDAP) { c.UserBase, c.UserFilter = "o=x", "(description={username})" }
	expectRefused(t, s.client(byPattern, withoutService, findsAnother), "alice", password)

	user, err := s.config().Explain(t.Context(), "ALICE", "")
	if err != nil || user.DN != "uid=alice,o=x" || len(user.Groups) != 2 || !slices.Contains(user.Rights, "read:*/*") {
		t.Errorf("explained as %+v: %v", user, err)
	}
}

func TestSlapdPrefersTheWholeLoginName(t *testing.T) {
	c := startSlapd(t).client(func(c *server.LDAP) { c.UserFilter, c.Domains = "(|(uid={username})(mail={username}))", []string{"x"} })
	for name, want := range map[string]string{"alice@x": "warren", `X\alice`: "alice", "zoë@x": "zoë"} {
		if user, err := c.Explain(t.Context(), name, ""); err != nil || user.Name != want {
			t.Errorf("%s is %q, want %s: %v", name, user.Name, want, err)
		}
	}
}

func TestSlapdFailuresAreNotRefusals(t *testing.T) {
	s := startSlapd(t)
	misnamed := startSlapd(t, func(c *x509.Certificate) { c.IPAddresses = nil })
	for cause, c := range map[string]*ldap.Client{
		"service account":   s.client(func(c *server.LDAP) { c.BindPassword = "wrong-secret" }),
		"unknown authority": s.client(func(c *server.LDAP) { c.CAFile = misnamed.ca }),
		"IP SANs":           misnamed.client(),
		"No Such Object":    s.client(func(c *server.LDAP) { c.UserBase = "ou=typo,o=x" }),
		"Referral":          s.client(func(c *server.LDAP) { c.UserBase = "ou=elsewhere,o=x" }),
		"read the groups":   s.client(withoutService, byGroupSearch),
	} {
		expectUnavailable(t, c, "alice", cause)
		if _, err := c.Check(t.Context()); err == nil {
			t.Errorf("the check misses %q", cause)
		}
	}
	expectUnavailable(t, s.client(byGroupSearch), "joiner", "Size Limit")
	expectUnavailable(t, s.client(), "joiner", "Referral")
	expectLogin(t, s.client(func(c *server.LDAP) { c.GroupBase = "ou=groups,o=x" }), "joiner")
}

func TestSlapdChecksTheUserPattern(t *testing.T) {
	s := startSlapd(t)
	for parent, want := range map[string]string{"o=x": "{[] []}", "ou=typo,o=x": "{[ou=typo,o=x] []}", "o=y": "{[] [o=y]}"} {
		pattern := func(c *server.LDAP) { c.UserDN, c.UserBase, c.Grants = "uid={username},"+parent, "", nil }
		if got, err := s.client(pattern, withoutService).Check(t.Context()); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v, want %s", parent, got, err, want)
		}
		if _, err := s.client(pattern).Check(t.Context()); (err == nil) != (parent == "o=x") {
			t.Errorf("%s with a service account: %v", parent, err)
		}
	}
}

func TestSlapdStopsAndRestarts(t *testing.T) {
	s, config, log := startSlapd(t), nodetest.Loopback(t), new(nodetest.Log)
	config.LDAP, config.Cluster.SegmentBytes = s.config(), 1<<20
	log.Capture(&config)
	node := nodetest.Serve(t, config)
	expect := func(user, password, path string, status int, part string) {
		t.Helper()
		request, err := http.NewRequest("GET", "http://"+node.HTTPAddr()+path, nil)
		must(t, err)
		request.SetBasicAuth(user, password)
		r, err := http.DefaultClient.Do(request)
		must(t, err)
		defer r.Body.Close()
		if body, _ := io.ReadAll(r.Body); r.StatusCode != status || !strings.Contains(string(body), part) || strings.Contains(string(body), servicePassword) {
			t.Errorf("%s as %s: %d %.500s", path, user, r.StatusCode, body)
		}
	}
	for _, name := range userNames {
		expect(name, password, "/api/whoami", 200, "administrator")
		expect(name, "", "/api/whoami", 401, "")
	}
	s.stop()
	s.start()
	expect("alice", password, "/api/whoami", 200, "")
	s.stop()
	expect("alice", password, "/api/whoami", 503, "LDAP directory is unavailable")
	expect("guest", "guest", "/api/nodes", 200, "")
	expect("guest", "guest", "/v1/diagnostics", 200, "")
	expect("guest", "guest", "/metrics", 200, "warren_ldap_failures_total 2\n")
	expect("guest", "guest", "/v1/problems", 200, "no LDAP server")
	s.start()
	expect("alice", password, "/api/whoami", 200, "")
	if log.Count("-secret") > 0 || log.Count("LDAP server failed") == 0 {
		t.Errorf("the log has a password, or lacks the failure:\n%s", log)
	}
}
