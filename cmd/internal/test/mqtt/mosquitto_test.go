//go:build clients

package mqtt

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// mosquitto runs mosquitto_pub or mosquitto_sub, and returns its output.
func (c cluster) mosquitto(program, address string, args ...string) (string, error) {
	host, port, _ := net.SplitHostPort(address)
	cmd := exec.CommandContext(c.ctx, "mosquitto_"+program, append([]string{"-h", host, "-p", port}, args...)...)
	cmd.Env = []string{"HOME=" + c.TempDir()} // the user's own may hold default options
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return string(out), err
}

// expectMosquitto runs a program with the words of line and further arguments, and checks its output.
func (c cluster) expectMosquitto(want, address, line string, args ...string) {
	c.Helper()
	words := strings.Fields(line)
	got, err := c.mosquitto(words[0], address, append(words[1:], args...)...)
	c.check(err)
	c.equal(got, want)
}

func (c cluster) mosquittoVersions() {
	for i, version := range []string{"mqttv31", "mqttv311", "mqttv5"} {
		qos := strconv.Itoa(1 + i%2)
		common := []string{"-V", version, "-q", qos, "-t", version + "/a"}
		c.expectMosquitto("", c.plain[i], "sub -c -E -i "+version, common...)
		c.expectMosquitto("", c.plain[(i+1)%3], "pub -r -m hello", common...)
		const print = "sub -C 1 -F %q,%r,%p"
		c.expectMosquitto(qos+",0,hello\n", c.plain[(i+2)%3], print+" -c -i "+version, common...)
		c.expectMosquitto("0,1,hello\n", c.plain[i], print, "-V", version, "-t", version+"/#")
	}
}

func (c cluster) mosquittoLogins() {
	certificate := func(user string) []string {
		dir := c.authority.ClientDir(user)
		return []string{"--cafile", c.authority.CAFile(), "--cert", filepath.Join(dir, "cert.pem"), "--key", filepath.Join(dir, "key.pem")}
	}
	c.expectMosquitto("", c.secure[0], "pub -q 1 -r -t secure -m hello", certificate(certificateUser)...)
	c.expectMosquitto("hello\n", c.secure[1], "sub -V mqttv5 -C 1 -t secure", certificate(certificateUser)...)

	refused := func(want, address string, args ...string) {
		c.Helper()
		if out, err := c.mosquitto("pub", address, append(args, "-t", "secure", "-n")...); err == nil || !strings.Contains(out, want) {
			c.Errorf("with %q: got %q (%v), want %q", args, out, err, want)
		}
	}
	c.check(c.authority.IssueClient("nobody"))
	refused("bad user name or password", c.secure[2], certificate("nobody")...)
	refused("bad user name or password", c.plain[2], "-u", certificateUser, "-P", "wrong")
	refused("not authorised", c.secure[2]) // without TLS
}

func (c cluster) mosquittoHealthCheck() {
	for i, version := range []string{"mqttv31", "mqttv311", "mqttv5"} {
		_, err := c.mosquitto("sub", c.plain[i], "-V", version, "-t", "$SYS/#", "-C", "1")
		c.check(err)
	}
}
