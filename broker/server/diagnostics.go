package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/cluster"
)

const (
	// diagnosticsTimeout limits collecting the other members' figures.
	diagnosticsTimeout = 2 * time.Second
	// diagnosticsAge is how long collected figures are reused. It bounds the work that clients, who
	// may be anonymous, can cause on all members.
	diagnosticsAge = time.Second
)

// diagnostics returns the function that collects the figures of node and of the other members.
func (s *Server) diagnostics(node management.Node) func(context.Context) []httpapi.Diagnostics {
	return cacheDiagnostics(func(ctx context.Context) []httpapi.Diagnostics {
		own := node.Report()
		all, others := []httpapi.Diagnostics{diagnose(s.node.Self().NodeID, own)}, node.Others(ctx)
		for _, id := range slices.Sorted(maps.Keys(others)) {
			d := diagnose(id, others[id])
			d.DifferentSettings = differentSettings(own.Access, others[id].Access)
			all = append(all, d)
		}
		return all
	})
}

// cacheDiagnostics runs one collection at a time, and shares its result for diagnosticsAge.
func cacheDiagnostics[T any](collect func(context.Context) T) func(context.Context) T {
	type collection struct {
		figures T
		at      time.Time
	}
	latest := make(chan collection, 1) // empty while a caller holds the value; never closed
	latest <- collection{}
	return func(ctx context.Context) T {
		c := <-latest
		defer func() { latest <- c }()
		if time.Since(c.at) >= diagnosticsAge {
			// Other callers get the result too, so this one's disconnection must not cut it short.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), diagnosticsTimeout)
			defer cancel()
			c.figures = collect(ctx)
			c.at = time.Now()
		}
		return c.figures
	}
}

func diagnose(id string, r nodeinfo.Report) httpapi.Diagnostics {
	d := httpapi.Diagnostics{NodeID: id, OpenFiles: r.Figures["fd_used"], OpenFileLimit: r.Figures["fd_total"],
		Syncs: r.Figures["io_sync_count"], SyncSeconds: r.SyncSeconds, LastMinute: r.Recent,
		Certificates: asCertificates(r.Validity), OpenByDefault: r.OpenByDefault}
	if !r.Time.IsZero() {
		d.Clock = &httpapi.Clock{OffsetSeconds: r.ClockOffset.Seconds(), ErrorSeconds: r.ClockError.Seconds()}
	}
	for _, p := range r.Problems {
		severity := httpapi.Warning
		if p.Critical {
			severity = httpapi.Critical
		}
		d.Problems = append(d.Problems, httpapi.Problem{Severity: severity, Summary: p.Summary, Advice: p.Advice,
			Nodes: []string{cmp.Or(p.Node, id)}, Runbook: p.Runbook})
	}
	return d
}

// accessDigests summarizes the settings that decide who may log in, of which only the leader's count.
// Sixteen bits reveal a difference, but cannot identify a password.
func accessDigests(c *broker.Config, o OAuth, l LDAP) map[string]uint16 {
	digest := func(value string) uint16 {
		sum := sha256.Sum256([]byte(value))
		return binary.BigEndian.Uint16(sum[:])
	}
	local := c.LoopbackUsers
	if local == nil {
		local = []string{auth.Guest}
	}
	o.JWKSURL, o.CAFile, o.KeyFiles = "", "", nil // each node may reach the keys in its own way
	tokens, _ := json.Marshal(o)                  // it has only texts and booleans

	l.Servers, l.CAFile, l.Plaintext, l.BindDN, l.Timeout = nil, "", false, "", 0 // likewise the directory
	directory, _ := json.Marshal(l)
	return map[string]uint16{
		"--ldap-*":           digest(string(directory)),
		"--oauth-*":          digest(string(tokens)),
		"--default-user":     digest(cmp.Or(c.DefaultUser, auth.Guest)),
		"--default-password": digest(cmp.Or(c.DefaultPassword, auth.Guest)),
		"--loopback-users":   digest(strings.Join(slices.Sorted(slices.Values(local)), ",")),
		"--anonymous":        digest(c.Anonymous),
	}
}

// differentSettings returns the settings that both nodes report, with different digests.
func differentSettings(own, other map[string]uint16) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(own)) {
		if digest, reported := other[name]; reported && digest != own[name] {
			names = append(names, name)
		}
	}
	return names
}

func asCertificates(list []nodeinfo.Validity) (certificates []httpapi.Certificate) {
	for _, v := range list {
		certificates = append(certificates, httpapi.Certificate(v))
	}
	return certificates
}

// validity summarizes the certificates for clients and for other nodes, either of which may be nil.
// advertised holds the addresses that clients dial.
func validity(clients *tlsconfig.Store, nodes *tls.Certificate, self cluster.Member) (list []nodeinfo.Validity) {
	add := func(use string, wrongHost bool, chain ...*x509.Certificate) {
		if len(chain) > 0 && chain[0] != nil {
			first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
			last := slices.MaxFunc(chain, func(a, b *x509.Certificate) int { return a.NotBefore.Compare(b.NotBefore) })
			list = append(list, nodeinfo.Validity{Use: use, NotBefore: last.NotBefore, NotAfter: first.NotAfter, WrongHost: wrongHost})
		}
	}
	if clients != nil {
		pair := clients.Certificate()
		wrongHost := slices.ContainsFunc([]string{self.Clients.Native, self.Clients.AMQP, self.Clients.HTTP}, func(address string) bool {
			host, _, err := net.SplitHostPort(address)
			// A wildcard is not dialed. Loopback is dialed only by local commands, unless Raft is there too.
			local := net.ParseIP(host).IsUnspecified() || !isRemote(address) && isRemote(self.Raft)
			return err == nil && !local && pair.Leaf.VerifyHostname(host) != nil
		})
		add("clients", wrongHost, tlsconfig.Chain(pair)...)
		add("client CA", false, clients.LastRoot())
	}
	add("clustering", false, tlsconfig.Chain(nodes)...)
	return list
}

// Certificates reads the certificates that a node with this configuration would use.
func (c Config) Certificates() ([]httpapi.Certificate, error) {
	clients, _, err := c.ClientTLS.load(nil)
	if err != nil {
		return nil, err
	}
	c.Cluster.Logger = nil // the result replaces the warnings about expiry
	if err := c.NodeTLS.configure(&c.Cluster); err != nil {
		return nil, err
	}
	var nodes *tls.Certificate
	if get := c.Cluster.TLS.Certificate; get != nil {
		nodes = get()
	}
	advertised := cluster.Addresses{Native: cmp.Or(c.NativeAdvertise, c.NativeAddr),
		AMQP: cmp.Or(c.AMQPAdvertise, c.AMQPAddr), HTTP: cmp.Or(c.HTTPAdvertise, c.HTTPAddr)}
	return asCertificates(validity(clients, nodes, cluster.Member{Clients: advertised})), nil
}
