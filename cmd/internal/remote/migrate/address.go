package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// ParseManagementURL parses the URL of the source's management API, which may hold credentials. The
// scheme defaults to http. Errors never quote the password.
func ParseManagementURL(text string) (*url.URL, error) {
	u, err := parseURL(text, "http")
	switch {
	case err != nil:
		return nil, err
	case u.Scheme == "amqp" || u.Scheme == "amqps":
		example := "http://USER@" + net.JoinHostPort(u.Hostname(), "15672")
		if u.Scheme == "amqps" {
			example = "https://USER@" + net.JoinHostPort(u.Hostname(), "15671")
		}
		return nil, fmt.Errorf("definitions cannot be read over AMQP: give the management URL, such as "+
			"%s, and this one with --from-amqp", example)
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, errors.New("must be the source's management URL, such as http://USER@HOST:15672")
	}
	u.RawQuery, u.ForceQuery, u.Fragment, u.RawFragment = "", false, "", "" // as copied from a browser
	return u, nil
}

// ParseAMQPURL parses HOST[:PORT] or an AMQP URL without a vhost. Errors never quote the password.
func ParseAMQPURL(text string) (*url.URL, error) {
	u, err := parseURL(text, "amqp")
	switch {
	case err != nil:
		return nil, err
	case u.Scheme != "amqp" && u.Scheme != "amqps":
		return nil, errors.New("must be HOST:PORT, or a URL that starts with amqp:// or amqps://")
	case strings.Trim(u.Path, "/") != "":
		return nil, errors.New("must not name a vhost: select vhosts with --only-vhost")
	}
	port := "5672"
	if u.Scheme == "amqps" {
		port = "5671"
	}
	u.Host, u.Path, u.RawPath = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)), "", ""
	return u, nil
}

func parseURL(text, defaultScheme string) (*url.URL, error) {
	if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
		text = defaultScheme + "://" + text
	}
	u, err := url.Parse(text) // its error quotes the text
	// An unescaped delimiter makes the start of a password pass for a port.
	_, rest, _ := strings.Cut(text, "://")
	credentials := rest[:max(0, strings.LastIndex(rest, "@"))]
	if err != nil || u.Hostname() == "" || strings.ContainsAny(credentials, "/?#") {
		return nil, errors.New("not a valid URL: it needs a host, and special characters in the user " +
			"name and password must be percent-encoded")
	}
	if n, err := strconv.ParseUint(cmp.Or(u.Port(), "1"), 10, 16); err != nil || n == 0 {
		return nil, errors.New("the port must be a number from 1 to 65535")
	}
	return u, nil
}

// listener is a port on which a node serves a protocol.
type listener struct {
	Node     string `json:"node"`
	Protocol string `json:"protocol"`
	Port     int    `json:"port"`
}

// deriveAMQP returns the AMQP URL of the host that serves the management API, or nil if the broker
// lists no AMQP listener. It uses TLS if the management URL does and the broker offers it.
func deriveAMQP(management *url.URL, o overview) *url.URL {
	protocols := []string{"amqp", "amqp/ssl"}
	if management.Scheme == "https" {
		slices.Reverse(protocols)
	}
	for _, protocol := range protocols {
		port := 0
		for _, l := range o.Listeners {
			if l.Protocol == protocol && (port == 0 || l.Node == o.Node) {
				port = l.Port
			}
		}
		if port != 0 {
			return &url.URL{Scheme: strings.Replace(protocol, "/ssl", "s", 1),
				Host: net.JoinHostPort(management.Hostname(), strconv.Itoa(port))}
		}
	}
	return nil
}

// inVhost returns the URI of a vhost at an AMQP URL.
func inVhost(broker url.URL, vhost string) string {
	broker.Path, broker.RawPath = "/"+vhost, "/"+strings.ReplaceAll(url.QueryEscape(vhost), "+", "%20")
	return broker.String()
}

// withoutSecrets returns a URL's scheme, host and path.
func withoutSecrets(u *url.URL) string { return u.Scheme + "://" + u.Host + u.EscapedPath() }
