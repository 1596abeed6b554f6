package client

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// No error in this file quotes a part of a URL other than its scheme. In a malformed URL, any part
// may belong to the password.

const defaultPort = "5670"

var (
	schemePattern = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]*)://`)
	// hostPattern captures an IPv6 address, or a name or an IPv4 address, and then a port.
	hostPattern = regexp.MustCompile(`^(?:\[([^\]]+)\]|([A-Za-z0-9._-]+))(?::([0-9]+))?$`)
)

// cutScheme returns the scheme of an address in lower case, or "" if it is not a URL, and the rest.
func cutScheme(address string) (scheme, rest string) {
	address = strings.TrimSpace(address)
	if m := schemePattern.FindStringSubmatch(address); m != nil {
		return strings.ToLower(m[1]), address[len(m[0]):]
	}
	return "", address
}

// expandURL replaces a warren:// or warrens:// URL in servers with its hosts, and puts its settings
// before opts, so that opts override them. It returns other servers unchanged.
func expandURL(servers []string, opts []Option) ([]string, []Option, error) {
	for _, server := range servers {
		scheme, rest := cutScheme(server)
		if scheme != "warren" && scheme != "warrens" {
			continue
		}
		if len(servers) > 1 {
			return nil, nil, errors.New("a URL must be the only server; list all hosts in it, as in warren://n1,n2,n3")
		}
		hosts, own, err := parseURL(rest)
		if err != nil {
			return nil, nil, fmt.Errorf("invalid %s:// URL: %w", scheme, err)
		}
		if scheme == "warrens" {
			own = append(own, WithTLS(nil))
		}
		return hosts, append(own, opts...), nil
	}
	return servers, opts, nil
}

// parseURL parses what follows the scheme. It does not use url.Parse, which takes only one host and
// quotes its input in errors.
func parseURL(rest string) (hosts []string, opts []Option, err error) {
	if strings.Contains(rest, "://") {
		return nil, nil, errors.New("it contains another URL; list all hosts in one, as in warren://n1,n2,n3")
	}
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		credentials, err := parseLogin(rest[:at])
		if err != nil {
			return nil, nil, err
		}
		opts, rest = append(opts, credentials), rest[at+1:]
	}
	if strings.ContainsAny(rest, "?#") {
		return nil, nil, errors.New("it takes no query parameters or fragment; pass options such as WithHeartbeat instead")
	}
	list, path, _ := strings.Cut(rest, "/")
	for host := range strings.SplitSeq(list, ",") {
		address, ok := parseHost(strings.TrimSpace(host))
		if !ok {
			return nil, nil, fmt.Errorf("host %d must be HOST, HOST:PORT or [IPV6]:PORT, with a port from 1 to 65535", len(hosts)+1)
		}
		hosts = append(hosts, address)
	}
	vhost, err := url.PathUnescape(path)
	if err != nil || strings.Contains(path, "/") {
		return nil, nil, errors.New("in the virtual host, write / as %2F and % as %25")
	}
	if vhost != "" {
		opts = append(opts, WithVhost(vhost))
	}
	return hosts, opts, nil
}

func parseLogin(text string) (Option, error) {
	// With one of these, the last @ could also belong to the virtual host.
	if strings.ContainsAny(text, "/?#") {
		return nil, errors.New("in the user and the password, write / as %2F, ? as %3F and # as %23; " +
			"in the virtual host, write @ as %40")
	}
	user, password, _ := strings.Cut(text, ":")
	user, userErr := url.PathUnescape(user)
	password, passwordErr := url.PathUnescape(password)
	switch {
	case userErr != nil || passwordErr != nil:
		return nil, errors.New("in the user and the password, write % as %25")
	case user == "" && password == "":
		return nil, errors.New("the user before the @ is missing")
	case strings.ContainsRune(user+password, 0): // SASL PLAIN separates its fields with NUL
		return nil, errors.New("the user or the password contains a NUL character")
	}
	return WithCredentials(user, password), nil
}

// parseHost returns one host of a URL as host:port.
func parseHost(text string) (address string, ok bool) {
	m := hostPattern.FindStringSubmatch(text)
	if m == nil {
		return "", false
	}
	host, port := m[2], m[3]
	if host == "" {
		literal, _ := url.PathUnescape(m[1]) // a zone follows %25
		ip, err := netip.ParseAddr(literal)
		if err != nil || !ip.Is6() || strings.ContainsAny(ip.Zone(), "[]@") {
			return "", false
		}
		host = literal
	}
	if port == "" {
		port = defaultPort
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return net.JoinHostPort(host, port), err == nil && n > 0
}

// hasPassword reports whether an address contains something like user:password@.
func hasPassword(address string) bool {
	_, rest := cutScheme(address)
	return strings.Contains(rest[:max(strings.LastIndexByte(rest, '@'), 0)], ":")
}

// notAnAddress returns the error for a URL of another protocol, or a login outside a URL.
func notAnAddress(address string) error {
	const remedy = "use a URL such as warren://USER:PASSWORD@HOST/VHOST, or"
	if scheme, _ := cutScheme(address); scheme != "" {
		return fmt.Errorf("%s:// URLs are not accepted; %s %w", scheme, remedy, errNotNative)
	}
	return fmt.Errorf("an address is malformed; %s %w", remedy, errNotNative)
}
