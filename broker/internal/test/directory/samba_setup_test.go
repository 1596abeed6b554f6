//go:build clients

package directory

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
)

const (
	domainDN      = "DC=example,DC=com"
	adminPassword = "Admin-secret-1"
	manyGroups    = 150
)

const sambaConfig = `[global]
server role = active directory domain controller
server services = ldap
netbios name = DC1
realm = EXAMPLE.COM
workgroup = EXAMPLE
private dir = %[1]s/private
binddns dir = %[1]s/dns
state directory = %[1]s
cache directory = %[1]s
lock directory = %[1]s
pid directory = %[1]s
ncalrpc dir = %[1]s/rpc
log file = %[1]s/log
tls certfile = %[2]s
tls keyfile = %[3]s
tls cafile = %[4]s
[sysvol]
path = %[1]s/sysvol
[netlogon]
path = %[1]s/sysvol/example.com/scripts
`

// samba is an Active Directory domain controller.
type samba struct {
	ca    string
	admin *goldap.Conn
}

func userDN(name string) string  { return "CN=" + name + ",CN=Users," + domainDN }
func groupDN(name string) string { return "CN=" + name + ",OU=Groups," + domainDN }

func startSamba(t *testing.T) *samba {
	if os.Getenv("SAMBA_ISOLATED") == "" {
		t.Fatal("Samba listens on fixed ports, so it needs a network namespace; run .ci/ldap")
	}
	ca, dir := tlstest.NewCA(t, "ca"), t.TempDir()
	files, config := ca.Write(t, ca.Issue(t, "samba")), dir+"/smb.conf"
	tlstest.WriteFile(t, config, fmt.Appendf(nil, sambaConfig, dir, files.Cert, files.Key, files.CA))
	if out, err := exec.Command("samba-tool", "domain", "provision", "-s", config, "--realm=EXAMPLE.COM", "--domain=EXAMPLE",
		"--host-ip=127.0.0.1", "--dns-backend=NONE", "--adminpass="+adminPassword).CombinedOutput(); err != nil {
		t.Fatalf("provision the domain: %v\n%s", err, out)
	}
	process := exec.Command("samba", "--foreground", "--model=single", "--no-process-group", "--debug-stdout", "-s", config)
	process.Stdout, process.Stderr = t.Output(), t.Output()
	must(t, process.Start())
	t.Cleanup(func() {
		_ = process.Process.Kill()
		_ = process.Wait()
	})
	roots, err := oauth.ReadRoots(files.CA)
	must(t, err)
	s := &samba{ca: files.CA}
	nodetest.Await(t, "Samba", func() bool {
		s.admin, err = goldap.DialURL("ldaps://localhost", goldap.DialWithTLSConfig(&tls.Config{RootCAs: roots}))
		return err == nil
	})
	t.Cleanup(func() { _ = s.admin.Close() })
	must(t, s.admin.Bind("Administrator@example.com", adminPassword))
	s.populate(t)
	return s
}

func (s *samba) populate(t *testing.T) {
	policy := goldap.NewModifyRequest(domainDN, nil)
	policy.Replace("pwdProperties", []string{"0"}) // allows simple passwords
	policy.Replace("lockoutThreshold", []string{"5"})
	must(t, s.admin.Modify(policy))

	add := func(dn, class string, attributes ...string) {
		request := goldap.NewAddRequest(dn, nil)
		for pair := range slices.Chunk(append(attributes, "objectClass", class), 2) {
			request.Attribute(pair[0], strings.Split(pair[1], ";"))
		}
		must(t, s.admin.Add(request))
	}
	account := func(name, class, flags, principal, password string) {
		utf16 := strings.Join(strings.Split(`"`+password+`"`, ""), "\x00") + "\x00"
		add(userDN(name), class, "sAMAccountName", name, "userAccountControl", flags, "userPrincipalName", principal, "unicodePwd", utf16)
	}
	const normal, disabled, workstation = "512", "514", "4096"
	account("warren", "user", normal, "warren@example.com", servicePassword)
	account("alice", "user", normal, "alice@example.com", password)
	account("JDoe", "user", normal, "john@mail.example", password)
	account("joiner", "user", normal, "joiner@example.com", password)
	account("sam", "user", normal, "sam@mail.example", password)
	account("disabled", "user", disabled, "disabled@example.com", password)
	account("WS1$", "computer", workstation, "ws1@example.com", password)

	add("OU=Groups,"+domainDN, "organizationalUnit")
	for i := range manyGroups {
		add(groupDN(fmt.Sprint("team", i)), "group", "member", userDN("joiner"))
	}
	add(groupDN("MQ Admins"), "group", "member", userDN("alice")+";"+groupDN("team77"))
	add(groupDN("Billing"), "group", "member", userDN("Domain Users"))
}

// config returns the settings of the manual's example, with this server's address, CA and password.
func (s *samba) config(t *testing.T, edits ...func(*server.LDAP)) server.LDAP {
	manual, err := os.ReadFile("../../../../docs/secure/ldap.md")
	must(t, err)
	c := server.LDAP{Servers: []string{"ldaps://localhost", "ldap://localhost"}, CAFile: s.ca, BindPassword: servicePassword, Timeout: time.Minute}
	texts := map[string]*string{"bind-dn": &c.BindDN, "user-base": &c.UserBase, "user-filter": &c.UserFilter,
		"group-base": &c.GroupBase, "group-filter": &c.GroupFilter}
	lists := map[string]*[]string{"grants": &c.Grants, "domains": &c.Domains}
	for _, setting := range regexp.MustCompile(`(?m)^ldap-(\S+) = (".*"|\[[^]]*])`).FindAllStringSubmatch(string(manual), -1) {
		for _, value := range regexp.MustCompile(`"(.*?)"`).FindAllStringSubmatch(setting[2], -1) {
			switch name := setting[1]; {
			case texts[name] != nil:
				*texts[name] = value[1]
			case lists[name] != nil:
				*lists[name] = append(*lists[name], value[1])
			case name == "groups":
				c.NestedGroups = value[1] == "nested"
			case name != "servers" && name != "ca" && name != "bind-password-file":
				t.Fatalf("the example has ldap-%s, which this test does not apply", name)
			}
		}
	}
	for _, edit := range edits {
		edit(&c)
	}
	return c
}

func (s *samba) client(t *testing.T, edits ...func(*server.LDAP)) *ldap.Client {
	c, err := ldap.New(ldap.Config(s.config(t, edits...)), new(net.Dialer).DialContext, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(c.Close)
	return c
}
