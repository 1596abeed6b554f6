package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// defaultGossipPort is the port of a --join entry that has none.
const defaultGossipPort = "5690"

// maxHostBytes is the maximum length of a DNS name with its trailing dot.
const maxHostBytes = 254

// hostName matches a DNS name. Its last label is not a number, which excludes ports and mistyped
// IPv4 addresses.
var hostName = regexp.MustCompile(`^(\w[\w-]*\.)*(\w[\w-]*)?[A-Za-z_][\w-]*\.?$`)

// endpoint is one of the node's five ports.
type endpoint struct {
	name              string // as in --NAME-addr and --advertise-NAME
	listen, advertise *string
}

func (e endpoint) isForClients() bool { return e.name != "raft" && e.name != "gossip" }

// endpoints returns the ports that are not closed.
func (s *Serve) endpoints() []endpoint {
	return slices.DeleteFunc([]endpoint{
		{"native", &s.NativeAddr, &s.AdvertiseNative}, {"amqp", &s.AMQPAddr, &s.AdvertiseAMQP},
		{"http", &s.HTTPAddr, &s.AdvertiseHTTP}, {"raft", &s.RaftAddr, &s.AdvertiseRaft},
		{"gossip", &s.GossipAddr, &s.AdvertiseGossip},
	}, func(e endpoint) bool { return (e.name == "amqp" || e.name == "http") && isClosed(*e.listen) })
}

// applyHosts derives addresses from --bind and --advertise, and adds the default port to --join.
// given reports whether the user set a flag in any way.
func (s *Serve) applyHosts(given func(flag string) bool) {
	for i, entry := range s.Join {
		if host, err := parseHost(entry); err == nil && host != "" {
			s.Join[i] = net.JoinHostPort(host, defaultGossipPort)
		}
	}
	c := &check{}
	bind, err := parseHost(s.Bind)
	if err != nil {
		c.add("bind", "%v", hostError(err, "--amqp-addr"))
	}
	advertise, err := parseHost(s.Advertise)
	if err != nil {
		c.add("advertise", "%v", hostError(err, "--advertise-amqp"))
	} else if advertise != "" && isWildcard(advertise) {
		c.add("advertise", "%s cannot be dialed; give the name or address at which others reach this host", advertise)
	}
	s.nodePortsIfNeeded = advertise+s.AdvertiseRaft+s.AdvertiseGossip == "" && !given("raft-addr") && !given("gossip-addr")
	if len(c.problems) == 0 {
		single := advertise == "" && s.BootstrapExpect.N == 1 && len(s.Join) == 0
		bound := s.applyBind(bind, single && isWildcard(bind), given)
		if single {
			s.advertiseHostName()
		}
		switch _, err := netip.ParseAddr(bind); {
		case advertise != "":
			s.applyAdvertise(c, advertise, given)
		case err != nil: // a name outlasts its address, and is what a certificate holds
			for _, e := range bound {
				*e.advertise = *e.listen
			}
		case isWildcard(bind) && len(bound) > 0 && !single:
			c.add("advertise", "is required because --bind %s is a wildcard address, which cannot be dialed; "+
				"give the name or address at which others reach this host", bind)
		}
	}
	s.hostProblems = c.problems
}

// applyBind moves the listeners without an address of their own to host. It returns those of them
// that have no advertised address. With onlyClients, Raft and gossip move only if they are advertised.
func (s *Serve) applyBind(host string, onlyClients bool, given func(flag string) bool) (bound []endpoint) {
	for _, e := range s.endpoints() {
		if host == "" || given(e.name+"-addr") || onlyClients && !e.isForClients() && *e.advertise == "" {
			continue
		}
		_, port, _ := net.SplitHostPort(*e.listen) // the default is valid
		if *e.listen = net.JoinHostPort(host, port); *e.advertise == "" {
			bound = append(bound, e)
		}
	}
	return bound
}

// advertiseHostName advertises this host for the client ports that listen on a wildcard address.
func (s *Serve) advertiseHostName() {
	for _, e := range s.endpoints() {
		host, port, err := splitAddress(*e.listen)
		if err == nil && port != 0 && isWildcard(host) && e.isForClients() && *e.advertise == "" {
			*e.advertise = net.JoinHostPort(ownHostName(), strconv.Itoa(int(port)))
		}
	}
}

// ownHostName returns the name of this host, or a loopback address if the name does not resolve.
var ownHostName = sync.OnceValue(func() string {
	ctx, cancel := context.WithTimeout(context.Background(), 250*time.Millisecond)
	defer cancel()
	name, _ := os.Hostname()
	if _, err := net.DefaultResolver.LookupHost(ctx, name); err != nil {
		return "127.0.0.1"
	}
	return name
})

// applyAdvertise advertises host for the listeners without an advertised address of their own.
func (s *Serve) applyAdvertise(c *check, host string, given func(flag string) bool) {
	var local []string // flags of the listeners that cannot be reached at host
	reachable, deliberate := false, true
	for _, e := range s.endpoints() {
		listenHost, port, err := splitAddress(*e.listen)
		switch {
		case err != nil || *e.advertise != "" || port == 0 && listenHost == host:
			reachable = reachable || !isLoopback(listenHost)
		case isLoopback(listenHost) && !isLoopback(host):
			local = append(local, "--"+e.name+"-addr")
			deliberate = deliberate && given(e.name+"-addr")
		case isLoopback(listenHost) && isOtherIP(host, listenHost):
			c.add("advertise", "nothing could connect to %s, because --%s-addr listens on %s; add --bind %[1]s",
				host, e.name, listenHost)
			return
		case port == 0:
			c.add("advertise", "needs a fixed port, but --%s-addr has port 0", e.name)
		default:
			*e.advertise, reachable = net.JoinHostPort(host, strconv.Itoa(int(port))), true
		}
	}
	switch flags := strings.Join(local, ", "); {
	case len(local) == 0:
	case reachable && deliberate:
		s.warnings = append(s.warnings, fmt.Sprintf("--advertise does not apply to %s: other hosts cannot reach "+
			"a loopback address", flags))
	default:
		c.add("advertise", "nothing could connect to %s, because the node listens only on loopback (%s); "+
			"listen on other addresses with --bind 0.0.0.0, or remove --advertise", host, flags)
	}
}

// BindProblem returns an error if no port at all can be opened on the host in --bind.
func (s *Serve) BindProblem() error {
	host, _ := parseHost(s.Bind)
	if host == "" {
		return nil
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return fmt.Errorf("--bind: cannot listen on %s: %w; give an address of this host, or 0.0.0.0 with --advertise",
			host, errors.Unwrap(err))
	}
	return l.Close()
}

// isOtherIP reports whether two hosts are different IP addresses.
func isOtherIP(a, b string) bool {
	x, errA := netip.ParseAddr(a)
	y, errB := netip.ParseAddr(b)
	return errA == nil && errB == nil && x.Unmap() != y.Unmap()
}

// OnBoundHost returns a default listen address with the host in WARREN_BIND, for commands that
// share a node's environment. It returns address itself if that reaches the node too.
func OnBoundHost(address string) string {
	host, err := parseHost(os.Getenv("WARREN_BIND"))
	if _, port, _ := net.SplitHostPort(address); err == nil && !isWildcard(host) {
		return net.JoinHostPort(host, port)
	}
	return address
}

var errHasPort = errors.New("must be a host without a port")

// parseHost returns the DNS name or IP address in text, or "" if text is blank. An IPv6 address may
// be in brackets.
func parseHost(text string) (string, error) {
	text = strings.TrimSpace(text)
	bare := text
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		bare = text[1 : len(text)-1]
	}
	ip, ipErr := netip.ParseAddr(bare)
	_, _, portErr := splitAddress(text)
	switch {
	case len(text) > maxHostBytes:
		return "", fmt.Errorf("must be at most %d bytes", maxHostBytes)
	case ipErr == nil && !strings.ContainsAny(ip.Zone(), "[]"):
		return ip.Unmap().String(), nil
	case text == "" || hostName.MatchString(text):
		return text, nil
	case strings.Contains(text, "://") || strings.Contains(text, "@"): // not quoted: it may hold a password
		return "", errors.New("must be a host name or IP address, not a URL")
	case portErr == nil:
		return "", fmt.Errorf("%q %w", text, errHasPort)
	}
	return "", fmt.Errorf("%q must be one host name or IP address", text)
}

// hostError adds the remedy to an error of parseHost. example is a flag that takes a port.
func hostError(err error, example string) error {
	if errors.Is(err, errHasPort) {
		return fmt.Errorf("%w; to change a port, use its own flag, such as %s", err, example)
	}
	return err
}

// isLoopback reports whether only this host can reach host. It does not resolve names.
func isLoopback(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback()
	}
	return strings.HasSuffix("."+strings.ToLower(strings.TrimSuffix(host, ".")), ".localhost")
}
