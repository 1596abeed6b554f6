//go:build rabbitmq

package rabbitmq

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

var directoryRows = []row{
	{"LDAP without a cache", "auth_backends.1 = internal\nauth_backends.2 = ldap\nauth_ldap.servers.1 = " + local +
		"\nauth_ldap.port = 3890\nauth_ldap.user_dn_pattern = cn=${username},o=test", func(n *siteNode) string {
		change := n.startDirectory()
		change("dn: o=test\nobjectClass: organization\n\ndn: cn=ann,o=test\nobjectClass: person\nsn: A\nuserPassword: secret\n")
		got := n.login("ann:secret@"+local) + n.login("ann:wrong@"+local) + n.login("ann:secret@"+local)
		change("dn: cn=ann,o=test\nchangetype: delete\n")
		return got + n.login("ann:secret@"+local)
	}, "ok refused ok refused"},
	{"Web MQTT", "web_mqtt.tcp.port = 8080\nweb_mqtt.tcp.ip = 127.0.0.1", func(n *siteNode) string {
		return n.ports("8080", "15675") + n.page("8080", "mqtt")
	}, "8080:L 15675: ok"},
	{"session expiry", "mqtt.max_session_expiry_interval_seconds = 100", func(n *siteNode) string {
		c, answer := n.socket("1883"), make([]byte, 130)
		_, _ = io.WriteString(c, "\x10\x13\x00\x04MQTT\x05\x02\x00\x00\x05\x11\x00\x00\xff\xff\x00\x01c") // the read reports a failure
		_, err := io.ReadFull(c, answer[:2])
		must(n.t, err)
		_, err = io.ReadFull(c, answer[:answer[1]])
		must(n.t, err)
		return fmt.Sprint(strings.Contains(string(answer), "\x11\x00\x00\x00\x64"))
	}, "true"},
	{"PROXY header", "stomp.proxy_protocol = true\nloopback_users = none", func(n *siteNode) string {
		c, err := net.Dial("tcp", remote+":61613")
		must(n.t, err)
		defer c.Close()
		_, _ = io.WriteString(c, "PROXY TCP4 192.0.2.9 192.0.2.1 1 61613\r\nCONNECT\n\n\x00") // the read reports a failure
		line, err := bufio.NewReader(c).ReadString('\n')
		must(n.t, err)
		return line
	}, "CONNECTED"},
}

// startDirectory runs an empty slapd, and returns a function that applies LDIF to it.
func (n *siteNode) startDirectory() (change func(ldif string)) {
	const url = "ldap://" + local + ":3890"
	root, dir := os.Getenv("SLAPD_ROOT"), n.t.TempDir()
	must(n.t, os.WriteFile(dir+"/slapd.conf", []byte("include "+root+"/etc/ldap/schema/core.schema\n"+
		"database ldif\nsuffix o=test\nrootdn cn=root,o=test\nrootpw root\ndirectory "+dir+"\n"), 0o600))
	slapd := exec.CommandContext(n.t.Context(), root+"/usr/sbin/slapd", "-d0", "-f", dir+"/slapd.conf", "-h", url)
	libraries, _ := filepath.Glob(root + "/usr/lib/*-linux-gnu") // the pattern is valid
	slapd.Env, slapd.Stderr = []string{"LD_LIBRARY_PATH=" + strings.Join(libraries, ":")}, os.Stderr
	must(n.t, slapd.Start())
	n.t.Cleanup(func() { _ = slapd.Wait() })
	await(n.t, "slapd", func() bool { return n.ports("3890") == "3890:L " })
	return func(ldif string) {
		add := exec.Command("ldapadd", "-x", "-H", url, "-D", "cn=root,o=test", "-w", "root")
		add.Stdin = strings.NewReader(ldif)
		if out, err := add.CombinedOutput(); err != nil {
			n.t.Fatalf("ldapadd: %v: %s", err, out)
		}
	}
}
