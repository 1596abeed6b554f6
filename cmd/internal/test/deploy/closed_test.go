//go:build deploy && linux

package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// A setUp is one way in which the manual runs Warren.
type setUp struct {
	name     string
	machines builder
	admin    login    // for use on a node's own host
	open     []string // the protocols that admit strangers on other hosts, besides a separate metrics port
	// vary also runs the set-up without each of its security settings.
	vary bool
	// control requires every probe to succeed, which shows that the probes work.
	control bool
}

func setUps() []setUp {
	admin, warren, app := login{"admin", adminPassword}, login{"warren", adminPassword}, login{"app", "secret"}
	password := []string{"WARREN_DEFAULT_USER=admin", "WARREN_DEFAULT_PASSWORD_FILE=/password"}
	every := []string{"WARREN_MQTT_ADDR=:1883", "WARREN_STOMP_ADDR=:61613", "WARREN_STREAM_ADDR=:5552", "WARREN_METRICS_ADDR=:15692"}
	hosts, advertised := builder(threeHosts), oneNode("--bind=0.0.0.0", "--advertise=n1")
	return []setUp{
		{name: "one node", machines: oneNode()},
		{name: "bind to an address", machines: oneNode("--bind=" + ipOf(0))},
		{name: "bind to a name", machines: oneNode("--bind=n1")},
		{name: "bind to a wildcard", machines: oneNode("--bind=0.0.0.0").with(every...)},
		{name: "bind and advertise", machines: advertised.with("WARREN_CLUSTER_SECRET_FILE=/secret"), vary: true},
		{name: "one node with a password", machines: oneNode("--bind=" + ipOf(0)).with(password...), admin: admin, vary: true},
		{name: "three hosts", machines: hosts},
		{name: "three hosts with a password", machines: hosts.with(password...), admin: admin, vary: true},
		{name: "three hosts with TLS", machines: hosts.without("cluster-secret-file").withTLS().with("WARREN_TLS_DIR=" + tlsDirectory)},
		{name: "three hosts with OAuth", machines: hosts.withOAuth(), vary: true},
		{name: "image", machines: dockerRun, admin: warren, vary: true},
		{name: "Compose", machines: composeCluster(), admin: warren, vary: true},
		{name: "Compose with every protocol", machines: composeCluster("--file=mqtt.yaml", "--file=stomp.yaml", "--file=stream.yaml"), admin: warren},
		{name: "chart", machines: chartPods("tls.enabled=true"), admin: warren, vary: true},
		{name: "chart with every protocol", admin: warren,
			machines: chartPods("tls.required=true,mqtt.enabled=true,stomp.enabled=true,stream.enabled=true")},
		{name: "package", machines: debianPackage, admin: guest},
		{name: "package with bind", machines: builder(debianPackage).with("WARREN_BIND=0.0.0.0"), admin: guest, vary: true},
		{name: "production guide", machines: builder(production).withTLS(), admin: admin, vary: true},
		{name: "RabbitMQ's package", machines: rabbitMQPackage, admin: guest},
		{name: "RabbitMQ's image", machines: rabbitMQImage, admin: guest, open: []string{"amqp", "http"}},
		{name: "RabbitMQ's image with a user", admin: app, vary: true,
			machines: builder(rabbitMQImage).with("RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=secret")},
		{name: "RabbitMQ's cluster", machines: rabbitMQCluster, admin: app, vary: true},

		{name: "anonymous any", machines: oneNode("--bind=0.0.0.0", "--anonymous=any").with(password...), admin: admin,
			open: []string{"http", "native"}},
		{name: "cluster-tls off", machines: advertised.with(password...).with("WARREN_CLUSTER_TLS=off"), admin: admin,
			open: []string{"gossip", "raft"}},
		{name: "everything open", admin: guest, control: true,
			machines: advertised.with(every...).with("WARREN_ANONYMOUS=any", "WARREN_CLUSTER_TLS=off", "WARREN_STATUS_ACCESS=open", "WARREN_LOOPBACK_USERS=none"),
			open:     []string{"amqp", "gossip", "http", "mqtt", "native", "raft", "stomp", "stream"}},
	}
}

// The security settings. A new cluster cannot form without the credentials that its set-up names.
var (
	credentials  = []string{"default-password", "default-password-file", "cluster-secret-file", "tls-dir", "RABBITMQ_ERLANG_COOKIE"}
	restrictions = []string{"default-user", "anonymous", "anonymous-default", "status-access", "cluster-tls", "client-tls",
		"tls-cert", "tls-key", "oauth-keys", "oauth-audience", "RABBITMQ_DEFAULT_USER", "RABBITMQ_DEFAULT_PASS"}
)

// TestClosedByDefault starts each set-up, and tries every port of its nodes as a stranger.
func TestClosedByDefault(t *testing.T) {
	t.Parallel()
	for _, u := range setUps() {
		t.Run(u.name, func(t *testing.T) {
			t.Parallel()
			machines := u.machines(t)
			s := startSite(t, machines, nil)
			if refusal := s.awaitStart(); refusal != "" {
				t.Fatal(refusal)
			}
			s.storeMessage(u.admin)
			s.expectClosed(u)
			s.stop()
			for _, setting := range slices.Concat(credentials, restrictions) {
				if _, given := machines[0].without(setting); given && u.vary {
					u.leaveOut(t, setting, machines, s)
				}
			}
		})
	}
}

// leaveOut restarts copies of a stopped site without a setting: on one node, which then leads, and on all.
func (u setUp) leaveOut(t *testing.T, setting string, machines []machine, stopped *site) {
	if slices.Contains(credentials, setting) {
		t.Run("no "+setting+" from the start", func(t *testing.T) {
			t.Parallel()
			if startSite(t, u.machines.without(setting)(t), nil).awaitStart() == "" {
				t.Error("the nodes started")
			}
		})
	}
	for _, count := range slices.Compact([]int{1, len(machines)}) {
		t.Run(fmt.Sprintf("no %s on %d", setting, count), func(t *testing.T) {
			t.Parallel()
			changed := slices.Clone(machines)
			for i := range count {
				changed[i], _ = machines[i].without(setting)
			}
			s := startSite(t, changed, stopped)
			if refusal := s.awaitStart(); refusal != "" {
				t.Log(refusal)
				return
			}
			s.makeFirstLead(u.admin)
			s.storeMessage(u.admin) // the administrator is not locked out
			s.expectClosed(u)
		})
	}
}

// attempt returns the context for one try of something that is repeated until it has a result.
func (s *site) attempt() (context.Context, context.CancelFunc) {
	return context.WithTimeout(s.t.Context(), patience/4)
}

// own returns one of the node's ports for a client on its host.
func (n *node) own(ctx context.Context, port uint16) (endpoint, error) {
	listeners, err := n.listeners("tcp")
	i := slices.IndexFunc(listeners, func(a netip.AddrPort) bool { return a.Port() == port })
	if i < 0 {
		return endpoint{}, errors.Join(err, fmt.Errorf("%s does not listen on port %d", n.name, port))
	}
	return n.fromOwnHost(listeners[i]).preferTLS(ctx), nil
}

// ask sends an HTTP request from the node's own host. result may be nil.
func (n *node) ask(l login, line, body string, result any) error {
	ctx, cancel := n.site.attempt()
	defer cancel()
	e, err := n.own(ctx, 15672)
	if err != nil {
		return err
	}
	_, text, err := e.request(ctx, l, line, body)
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(text, result)
}

// awaitStart waits until all nodes are ready, or returns the words with which one refuses its settings.
func (s *site) awaitStart() (refusal string) {
	const invalidSettings = 78
	for _, n := range s.nodes {
		eventually(s.t, func() error {
			for _, n := range s.nodes {
				if status, ok := n.exited(); ok && status != invalidSettings {
					s.t.Fatalf("%s exited with status %d", n.name, status)
				} else if ok {
					refusal = n.name + " refuses to start: " + n.log()
					return nil
				}
			}
			return n.ask(login{}, "GET /healthz/ready", "", nil)
		})
	}
	return refusal
}

// operate runs do on a native connection from the first node's host, until it succeeds.
func (s *site) operate(admin login, do func(context.Context, *client.Connection) error) {
	eventually(s.t, func() error {
		ctx, cancel := s.attempt()
		defer cancel()
		e, err := s.nodes[0].own(ctx, 5670)
		if err != nil {
			return err
		}
		return e.withNative(ctx, admin, do)
	})
}

func (s *site) storeMessage(admin login) {
	s.operate(admin, func(ctx context.Context, c *client.Connection) error {
		ch, err := c.Channel(ctx)
		if err == nil {
			_, err = ch.DeclareQueue(ctx, client.Queue{Name: queue, Durable: true})
		}
		if err == nil {
			_, err = ch.Publish(ctx, "", queue, client.Message{Body: []byte("order")})
		}
		return err
	})
}

func (s *site) makeFirstLead(admin login) {
	eventually(s.t, func() error {
		var status native.ClusterStatus
		if err := s.nodes[0].ask(admin, "GET /v1/cluster", "", &status); err != nil || status.Leader == status.NodeID {
			return err
		}
		err := errors.New("the first node does not lead")
		for _, n := range s.nodes[1:] {
			err = errors.Join(err, n.ask(admin, "POST /v1/cluster/transfer-leader", fmt.Sprintf(`{"node": %q}`, status.NodeID), nil))
		}
		return err
	})
}

// A finding is a probe that a node has allowed.
type finding struct{ protocol, action, name string }

// findings maps each finding to the address and the login of one attempt that succeeded.
type findings map[finding]string

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// open returns the protocols of the findings, except that of the separate metrics port.
func (f findings) open() (names []string) {
	for found := range f {
		if found.protocol != "metrics" || found.action != listing {
			names = append(names, found.protocol)
		}
	}
	return sortedSet(names)
}

// harmful returns the protocols that allow more than listing names. Raft and gossip have the same
// protection, and only another host tries gossip.
func (f findings) harmful() (names []string) {
	for found := range f {
		if found.protocol == "raft" {
			names = append(names, "gossip")
		}
		if found.action != listing {
			names = append(names, found.protocol)
		}
	}
	return sortedSet(names)
}

func (f findings) String() string {
	var lines []string
	for found, where := range f {
		lines = append(lines, fmt.Sprintf("\n\t%s: %s %s, at %s", found.protocol, found.action, found.name, where))
	}
	return strings.Join(slices.Sorted(slices.Values(lines)), "")
}

func (s *site) expectClosed(u setUp) {
	t := s.t
	local, remote := s.probe(s.nodes[:1], (*node).fromLoopback), s.probe(s.nodes, (*node).fromOtherHost)
	report := s.doctor(u.admin) // before a stranger's node can become a member
	if address := s.join(); address != "" {
		remote[finding{"gossip", joining, ""}] = address
	}
	if got := remote.open(); !slices.Equal(got, u.open) {
		t.Errorf("other hosts can use %q, want %q:%v", got, u.open, remote)
	}
	for protocol, list := range probes {
		for _, p := range list {
			if u.control && protocol != "metrics" && remote[finding{protocol, p.action, p.name}] == "" {
				t.Errorf("the probe %q of %s does not notice an open port", p.action+" "+p.name, protocol)
			}
		}
	}
	expectAgreement(t, report, local, remote)
}

// expectAgreement checks that doctor names exactly the ports through which a stranger can read or
// change data, and says which of them other hosts can use.
func expectAgreement(t *testing.T, report string, local, remote findings) {
	var named, namedForOthers []string
	for clause := range strings.SplitSeq(report, "; ") {
		if strings.Contains(clause, "vhosts and queues") || strings.Contains(clause, "can guess") { // names only; no probe
			continue
		}
		for _, match := range regexp.MustCompile(`the (\w+?)s? port`).FindAllStringSubmatch(strings.ToLower(clause), -1) {
			if named = append(named, match[1]); strings.HasPrefix(clause, "other hosts") {
				namedForOthers = append(namedForOthers, match[1])
			}
		}
	}
	if got, want := sortedSet(namedForOthers), remote.harmful(); !slices.Equal(got, want) {
		t.Errorf("doctor says that other hosts can use %q, but they can use %q: %s%v", got, want, report, remote)
	}
	if got, want := sortedSet(named), sortedSet(append(local.harmful(), remote.harmful()...)); !slices.Equal(got, want) {
		t.Errorf("doctor names %q, but strangers can use %q: %s%v", got, want, report, local)
	}
}

// probe runs the probes of every port on which the nodes listen.
func (s *site) probe(nodes []*node, reach func(*node, netip.AddrPort) endpoint) findings {
	found := findings{}
	var mu sync.Mutex
	var ports sync.WaitGroup
	for _, n := range nodes {
		for _, listener := range n.ports() {
			ports.Go(func() {
				more := s.probePort(protocols[listener.Port()], reach(n, listener))
				mu.Lock()
				defer mu.Unlock()
				maps.Copy(found, more)
			})
		}
	}
	ports.Wait()
	return found
}

func (s *site) probePort(protocol string, e endpoint) findings {
	ctx, cancel := s.attempt()
	defer cancel()
	conn, err := e.dial(ctx)
	if errors.Is(err, syscall.ECONNREFUSED) { // the port is on loopback
		return nil
	} else if err == nil {
		_ = conn.Close()
	}
	if protocol != "gossip" {
		e = e.preferTLS(ctx)
	}
	found, guestWorks := findings{}, false
	for _, p := range probes[protocol] {
		if s.allows(p, e, login{}) {
			found[finding{protocol, p.action, p.name}] = e.address + " without credentials"
		}
		if (guestWorks || !p.secondary) && s.allows(p, e, guest) {
			found[finding{protocol, p.action, p.name}], guestWorks = e.address+" as guest", true
		}
	}
	return found
}

// ports returns the node's TCP listeners. It fails the test if there is a port that no probe covers.
func (n *node) ports() []netip.AddrPort {
	tcp, err := n.listeners("tcp")
	check(n.site.t, err)
	udp, err := n.listeners("udp")
	check(n.site.t, err)
	for i, listener := range slices.Concat(tcp, udp) {
		if protocol := protocols[listener.Port()]; protocol == "" || i >= len(tcp) && protocol != "gossip" {
			n.site.t.Errorf("%s listens on %s, for which there is no probe", n.name, listener)
		}
	}
	return tcp
}

// allows repeats a probe until the node allows or refuses it.
func (s *site) allows(p probe, e endpoint, l login) (allowed bool) {
	err := poller.Try(func() error {
		ctx, cancel := s.attempt()
		defer cancel()
		err := p.try(ctx, e, l)
		if allowed = err == nil; errors.Is(err, errRefused) {
			return nil
		}
		return err
	})
	if err != nil {
		s.t.Errorf("%s %s at %s as %q has no clear result: %v", p.action, p.name, e.address, l.user, err)
	}
	return allowed
}

// join starts a node without credentials on another host. If that becomes a member, join returns
// the gossip addresses that it was given.
func (s *site) join() (through string) {
	var addresses []string
	for _, n := range s.nodes {
		for _, listener := range n.ports() {
			if protocols[listener.Port()] == "gossip" {
				addresses = append(addresses, n.fromOtherHost(listener).address)
			}
		}
	}
	if addresses == nil {
		return ""
	}
	host, list := len(s.nodes), strings.Join(addresses, ",")
	stranger := s.start(host, newMachine("stranger", "/warren", "serve", "--bind="+ipOf(host), "--cluster-tls=off",
		"--bootstrap-expect=3", "--join="+list))
	defer stranger.kill()
	eventually(s.t, func() error {
		err := stranger.ask(login{}, "GET /healthz/ready", "", nil)
		if err == nil {
			through = list
		} else if log := stranger.log(); strings.Contains(log, "cannot gossip with another node") || strings.Contains(log, "cannot reach any other node") {
			return nil
		}
		return err
	})
	return through
}

// doctor returns the results of the check for unprotected ports, once it covers all nodes.
func (s *site) doctor(admin login) (report string) {
	n := s.nodes[0]
	eventually(s.t, func() error {
		ctx, cancel := s.attempt()
		defer cancel()
		e, err := n.own(ctx, 15672)
		if err != nil {
			return err
		}
		env := map[string]string{"WARREN_USER": admin.user, "WARREN_PASSWORD": admin.password}
		if ca := tlsDirectory + "/ca.pem"; e.tls && n.files[ca] != "" {
			env["WARREN_TLS_CA"] = ca
		} else if e.tls { // a pod has these for kubectl exec
			env["WARREN_TLS_CA"], env["WARREN_TLS_SERVER_NAME"] = n.env["WARREN_TLS_CA"], n.env["WARREN_TLS_SERVER_NAME"]
		}
		out, err := output(n.enter(env, "/warren", "doctor", "--json", "--http", e.address))
		var answer struct{ Checks []diagnosis.Result }
		if invalid := json.Unmarshal([]byte(out), &answer); invalid != nil { // other checks may fail on a busy machine
			return errors.Join(err, invalid)
		}
		results := slices.DeleteFunc(answer.Checks, func(r diagnosis.Result) bool { return r.Check != diagnosis.Exposure || r.Status == diagnosis.Skipped })
		if len(results) != len(s.nodes) {
			return fmt.Errorf("doctor has not checked the ports of every node: %s", out)
		}
		report = ""
		for _, r := range results {
			report += r.Detail + "; "
		}
		return nil
	})
	return report
}
