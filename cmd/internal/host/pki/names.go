package pki

import (
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	maxHosts     = 100 // per node, and shared
	maxHostBytes = 253
	maxUserBytes = 64 // the limit of a common name in RFC 5280
)

var (
	nodeName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	hostName = regexp.MustCompile(`^(\*\.)?([a-z0-9_][a-z0-9_-]{0,62}\.)*[a-z0-9_][a-z0-9_-]{0,62}$`)
	numeric  = regexp.MustCompile(`^[0-9.]+$`)
)

// Node names a node and the hosts at which clients reach it.
type Node struct {
	Name  string
	Hosts []string // DNS names and IP addresses
}

// ParseNode parses NAME or NAME=HOST,HOST,...
func ParseNode(text string) (Node, error) {
	name, hosts, hasHosts := strings.Cut(text, "=")
	n := Node{Name: strings.TrimSpace(name)}
	if hasHosts {
		n.Hosts = strings.Split(hosts, ",")
	}
	return n.normalize()
}

// normalize validates n and returns it with its hosts in canonical form.
func (n Node) normalize() (Node, error) {
	if !nodeName.MatchString(n.Name) {
		return Node{}, fmt.Errorf("invalid node name %.80q: use 1 to 63 letters, digits, dots, dashes or "+
			"underscores, beginning with a letter or digit", n.Name)
	}
	if slices.Contains([]string{secretsDir, clientsDir, caFile}, strings.ToLower(n.Name)) {
		return Node{}, fmt.Errorf("the name %q is reserved: choose another name for the node's directory", n.Name)
	}
	hosts, err := normalizeHosts(n.Hosts)
	if err != nil {
		return Node{}, fmt.Errorf("node %s: %w", n.Name, err)
	}
	return Node{n.Name, hosts}, nil
}

// normalizeNodes normalizes each node. Names that differ only in case count as duplicates, because
// they share a directory on some file systems.
func normalizeNodes(nodes []Node) ([]Node, error) {
	var out []Node
	seen := map[string]bool{}
	for _, n := range nodes {
		n, err := n.normalize()
		if err != nil {
			return nil, err
		}
		if seen[strings.ToLower(n.Name)] {
			return nil, fmt.Errorf("node %s is listed twice: give all its hosts as %[1]s=HOST,HOST", n.Name)
		}
		seen[strings.ToLower(n.Name)] = true
		out = append(out, n)
	}
	return out, nil
}

func normalizeHosts(hosts []string) (out []string, err error) {
	if len(hosts) > maxHosts {
		return nil, fmt.Errorf("%d hosts exceed the limit of %d: use a wildcard such as *.example.com",
			len(hosts), maxHosts)
	}
	for _, text := range hosts {
		host, err := normalizeHost(text)
		if err != nil {
			return nil, err
		}
		out = append(out, host)
	}
	return out, nil
}

func normalizeHost(text string) (string, error) {
	host := strings.ToLower(strings.TrimSpace(text))
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		if ip = ip.WithZone("").Unmap(); ip.IsUnspecified() {
			return "", fmt.Errorf("invalid host %.80q: give an address that clients dial, not a wildcard", text)
		}
		return ip.String(), nil
	}
	host = strings.TrimSuffix(host, ".")
	if len(host) > maxHostBytes || !hostName.MatchString(host) || numeric.MatchString(host) {
		return "", fmt.Errorf("invalid host %.80q: give an IP address or an ASCII DNS name, without a port", text)
	}
	return host, nil
}

func checkUser(user string) error {
	if user == "" || len(user) > maxUserBytes || !utf8.ValidString(user) ||
		strings.ContainsFunc(user, unicode.IsControl) {
		return fmt.Errorf("invalid user name %.80q: a certificate holds 1 to %d bytes of UTF-8 without "+
			"control characters", user, maxUserBytes)
	}
	return nil
}

// userDirName returns a distinct file name for each user, which is neither a path nor hidden.
func userDirName(user string) string {
	name := url.QueryEscape(user)
	if rest, hidden := strings.CutPrefix(name, "."); hidden {
		return "%2E" + rest
	}
	return name
}
