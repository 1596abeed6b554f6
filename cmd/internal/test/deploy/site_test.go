//go:build deploy && linux

package deploy

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
)

// A machine describes a host or a container that runs one node.
type machine struct {
	name    string // the host's name, which all machines resolve
	command []string
	env     map[string]string
	files   map[string]string // contents by absolute path
}

func variableOf(setting string) string {
	if strings.HasPrefix(setting, "RABBITMQ_") {
		return setting
	}
	return "WARREN_" + strings.ToUpper(strings.ReplaceAll(setting, "-", "_"))
}

// without returns the machine without a setting, wherever that was given, and whether it had it.
func (m machine) without(setting string) (_ machine, found bool) {
	command := slices.DeleteFunc(slices.Clone(m.command), func(arg string) bool { return strings.HasPrefix(arg, "--"+setting+"=") })
	found = len(command) < len(m.command) || m.env[variableOf(setting)] != ""
	m.command, m.env, m.files = command, maps.Clone(m.env), maps.Clone(m.files)
	delete(m.env, variableOf(setting))
	key := regexp.MustCompile(`(?m)^` + setting + ` = .*$`)
	for path, text := range m.files {
		found = found || key.MatchString(text)
		m.files[path] = key.ReplaceAllString(text, "")
	}
	return m, found
}

// ipOf returns the address that package network gives to a host.
func ipOf(host int) string { return fmt.Sprint("10.77.0.", host+1) }

// A site runs machines on a network of their own, which has one more host for a stranger's node.
// Each has its own root directory, so the paths and names in the shipped files work unchanged.
type site struct {
	t       *testing.T
	network network.Network
	dir     string
	hosts   string // the contents of /etc/hosts
	nodes   []*node
}

// startSite starts the machines, with a copy of a stopped site's disks unless from is nil.
func startSite(t *testing.T, machines []machine, from *site) *site {
	hosts, err := network.Open(len(machines)+1, false)
	check(t, err)
	t.Cleanup(func() { _ = hosts.Close() })
	if hosts.Listen(0).Native != ipOf(0)+":5670" {
		t.Fatalf("the network uses %s instead of namespaces", hosts.Kind())
	}
	s := &site{t: t, network: hosts, dir: t.TempDir(), hosts: "127.0.0.1 localhost\n"}
	for i, m := range machines {
		s.hosts += ipOf(i) + " " + m.name + "\n"
		if from != nil {
			run(t, "cp", "--archive", from.nodes[i].root, s.dir)
		}
	}
	for i, m := range machines {
		s.nodes = append(s.nodes, s.start(i, m))
	}
	return s
}

func (s *site) stop() {
	for _, n := range s.nodes {
		n.kill()
	}
}

// A node is a machine that has been started.
type node struct {
	machine
	site    *site
	host    int
	root    string
	process *exec.Cmd
	ended   chan struct{}
}

func (s *site) start(host int, m machine) *node {
	n := &node{machine: m, site: s, host: host, root: filepath.Join(s.dir, m.name), ended: make(chan struct{})}
	files := map[string]string{"/etc/hosts": s.hosts, "/warren": "", "/proc/.keep": "", "/dev/null": "", "/tmp/.keep": ""}
	maps.Copy(files, m.files)
	for path, text := range files {
		check(s.t, os.MkdirAll(filepath.Dir(n.root+path), 0o755))
		check(s.t, os.WriteFile(n.root+path, []byte(text), 0o600))
	}
	if program := n.root + m.command[0]; m.command[0] != "/warren" {
		check(s.t, os.MkdirAll(filepath.Dir(program), 0o755))
		run(s.t, "ln", "--symbolic", "--force", "/warren", program)
	}
	log, err := os.Create(n.root + ".log")
	check(s.t, err)
	defer log.Close()
	n.process = n.enter(m.env, m.command...)
	n.process.Stdout, n.process.Stderr = log, log
	check(s.t, n.process.Start())
	go func() {
		defer close(n.ended)
		_ = n.process.Wait() // exited reports the status
	}()
	s.t.Cleanup(func() {
		n.kill()
		if text := n.log(); s.t.Failed() {
			s.t.Logf("end of the log of %s:\n%s", m.name, text[max(0, len(text)-1500):])
		}
	})
	return n
}

// enter returns a command that runs on the node's machine, with only the given variables.
func (n *node) enter(env map[string]string, command ...string) *exec.Cmd {
	const script = `hostname "$0"; root=$1
		mount --bind "$2" "$root/warren"; mount --bind /dev/null "$root/dev/null"; mount -t proc proc "$root/proc"
		shift 2; chroot=$(command -v chroot)
		while [ "$1" != -- ]; do variables+=("$1"); shift; done; shift
		exec env -i "${variables[@]}" "$chroot" "$root" "$@"`
	hostname, _, _ := strings.Cut(n.name, ".")
	args := []string{"--mount", "--uts", "bash", "-ec", script, hostname, n.root, proctest.Binary(n.site.t)}
	for name, value := range env {
		args = append(args, name+"="+value)
	}
	program, args := n.site.network.Command(n.host, "unshare", slices.Concat(args, []string{"--"}, command))
	return exec.Command(program, args...)
}

func (n *node) kill() {
	_ = n.process.Process.Kill() // it may have exited
	<-n.ended
}

func (n *node) exited() (status int, ok bool) {
	select {
	case <-n.ended:
		return n.process.ProcessState.ExitCode(), true
	default:
		return 0, false
	}
}

func (n *node) log() string {
	text, _ := os.ReadFile(n.root + ".log")
	return string(text)
}

// listeners returns the addresses on which the node's host listens with "tcp" or "udp". It gives
// an IPv6 address as the wildcard.
func (n *node) listeners(protocol string) (addresses []netip.AddrPort, err error) {
	listening := map[string]string{"tcp": "0A", "udp": "07"}[protocol]
	for _, table := range []string{protocol, protocol + "6"} {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", n.process.Process.Pid, table))
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			if fields := strings.Fields(line); fields[3] == listening {
				host, port, _ := strings.Cut(fields[1], ":")
				var ip [4]byte
				if word, err := strconv.ParseUint(host, 16, 32); err == nil {
					binary.NativeEndian.PutUint32(ip[:], uint32(word))
				}
				number, _ := strconv.ParseUint(port, 16, 16)
				addresses = append(addresses, netip.AddrPortFrom(netip.AddrFrom4(ip), uint16(number)))
			}
		}
	}
	return addresses, nil
}

// An endpoint is one port, as a client on some host reaches it.
type endpoint struct {
	address string
	connect func(ctx context.Context, network, address string) (net.Conn, error)
	tls     bool
}

// fromOtherHost returns a port as a host without a node sees it.
func (n *node) fromOtherHost(listener netip.AddrPort) endpoint {
	return endpoint{address: fmt.Sprint(ipOf(n.host), ":", listener.Port()), connect: n.site.network.Dial}
}

// fromOwnHost returns a port as another process on the node's host sees it.
func (n *node) fromOwnHost(listener netip.AddrPort) endpoint {
	if listener.Addr().IsUnspecified() {
		listener = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), listener.Port())
	}
	return endpoint{address: listener.String(), connect: n.dialerOnHost(nil)}
}

// fromLoopback is like fromOwnHost, but has the source address that nodes trust most. Any process
// can choose that, whichever of its host's addresses it dials.
func (n *node) fromLoopback(listener netip.AddrPort) endpoint {
	e := n.fromOwnHost(listener)
	e.connect = n.dialerOnHost(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	return e
}

func (n *node) dialerOnHost(source net.Addr) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		return n.dialOnHost(ctx, &net.Dialer{LocalAddr: source}, network, address)
	}
}

func (n *node) dialOnHost(ctx context.Context, dialer *net.Dialer, network, address string) (conn net.Conn, err error) {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", n.process.Process.Pid))
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = dialer.DialContext(ctx, network, address)
		}
	}()
	<-done
	return conn, err
}

// dial connects, with the context's deadline for the whole connection. It trusts any certificate.
func (e endpoint) dial(ctx context.Context) (net.Conn, error) {
	conn, err := e.connect(ctx, "tcp", e.address)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	if err = conn.SetDeadline(deadline); err == nil && e.tls {
		secured := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		conn, err = secured, secured.HandshakeContext(ctx)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// preferTLS returns the endpoint with TLS if the port offers it.
func (e endpoint) preferTLS(ctx context.Context) endpoint {
	e.tls = true
	conn, err := e.dial(ctx)
	if e.tls = err == nil; e.tls {
		_ = conn.Close()
	}
	return e
}
