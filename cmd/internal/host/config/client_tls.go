package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io/fs"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

// The standard AMQP ports. With any other AMQP port, the default port for TLS is amqpsOffset above
// it, which is clear of the neighbouring ports and of the HTTP ports of other nodes on the host.
const (
	amqpPort    = 5672
	amqpsPort   = 5671
	amqpsOffset = 20_000
)

// ClientTLS holds the settings for TLS and the PROXY protocol for clients.
type ClientTLS struct {
	TLSCert        string `name:"tls-cert" env:"WARREN_TLS_CERT" placeholder:"FILE" group:"TLS" help:"PEM certificate that the node presents to clients, with any intermediate certificates; missing ones are taken from --tls-client-ca. Reloaded when it changes. Defaults to cert.pem in --tls-dir."`
	TLSKey         string `name:"tls-key" env:"WARREN_TLS_KEY" placeholder:"FILE" group:"TLS" help:"PEM private key of --tls-cert. Defaults to key.pem in --tls-dir."`
	TLSClientCA    string `name:"tls-client-ca" env:"WARREN_TLS_CLIENT_CA" placeholder:"FILE" group:"TLS" help:"PEM certificates of the CAs that issue client certificates. Reloaded when it changes. Defaults to ca.pem in --tls-dir, if that exists."`
	ClientTLSMode  string `name:"client-tls" env:"WARREN_CLIENT_TLS" values:"off,allow,require" placeholder:"MODE" group:"TLS" help:"Whether clients use TLS: off, allow (TLS and plain text) or require (plain text only for /healthz/*). Defaults to require if the node has a certificate."`
	AMQPSAddr      string `name:"amqps-addr" env:"WARREN_AMQPS_ADDR" placeholder:"HOST:PORT" group:"TLS" help:"Listen address for AMQP over TLS, or none; the native and HTTP ports detect TLS. Defaults to the host of --amqp-addr with port 5671, or with its port plus 20000 if that is not 5672."`
	TLSClientCerts string `name:"tls-client-certs" env:"WARREN_TLS_CLIENT_CERTS" values:"none,optional,required" placeholder:"MODE" group:"TLS" help:"Whether TLS clients present a certificate: none, optional or required. Defaults to optional if the node has a client CA."`
	TLSUserFrom    string `name:"tls-user-from" env:"WARREN_TLS_USER_FROM" values:"common-name,distinguished-name,dns,email,uri,other-name" default:"common-name" group:"TLS" help:"Part of a client certificate that is the user name for SASL EXTERNAL: common-name, distinguished-name, or an alternative name of type dns, email, uri or other-name."`

	TLSPortClientCerts []string `name:"tls-port-client-certs" env:"WARREN_TLS_PORT_CLIENT_CERTS" sep:"," placeholder:"PROTOCOL=MODE" group:"TLS" help:"Comma-separated exceptions to --tls-client-certs, such as https=none,metrics-tls=none. The protocols are native, amqps, mqtts, stomps, streams, web-mqtts, web-stomps, https and metrics-tls."`

	TLSMinVersion      string `name:"tls-min-version" env:"WARREN_TLS_MIN_VERSION" values:"tls1.2,tls1.3" default:"tls1.2" group:"TLS" help:"Oldest version of TLS that clients may use: tls1.2 or tls1.3."`
	TLSClientDepth     Count  `name:"tls-client-depth" env:"WARREN_TLS_CLIENT_DEPTH" default:"100" group:"TLS" help:"Maximum number of intermediate CAs between a client's certificate and a CA in --tls-client-ca."`
	TLSUserIndex       Count  `name:"tls-user-index" env:"WARREN_TLS_USER_INDEX" placeholder:"N" group:"TLS" help:"If a client certificate has several alternative names of the type in --tls-user-from, the position of the one that is the user name. The default, 0, is the first."`
	TLSKeyPasswordFile string `name:"tls-key-password-file" env:"WARREN_TLS_KEY_PASSWORD_FILE" placeholder:"FILE" group:"TLS" help:"File whose first line is the passphrase of --tls-key and of the keys in --tls-dir, where they are encrypted. Reloaded when it changes."`

	ProxyProtocolFrom []string `name:"proxy-protocol-from" env:"WARREN_PROXY_PROTOCOL_FROM" sep:"," placeholder:"CIDR" group:"TLS" help:"Comma-separated IP addresses or CIDR ranges of load balancers that report clients' addresses with the PROXY protocol (v1 or v2), on all client ports. Their connections without a header are served, but never count as local."`
	ForwardedForFrom  []string `name:"forwarded-for-from" env:"WARREN_FORWARDED_FOR_FROM" sep:"," placeholder:"CIDR" group:"TLS" help:"Comma-separated IP addresses or CIDR ranges of reverse proxies that report the addresses of HTTP and WebSocket clients in X-Forwarded-For. Their requests never count as local."`
}

func (c *check) sources(flag string, list []string) {
	for _, text := range list {
		if _, ok := parseSource(text); !ok && text != "" {
			c.add(flag, "%q must be an IP address or a CIDR range, such as 10.0.0.0/8", text)
		}
	}
}

func (s *Serve) checkClientTLS(c *check) {
	c.sources("proxy-protocol-from", s.ProxyProtocolFrom)
	c.sources("forwarded-for-from", s.ForwardedForFrom)
	if problem := s.TLSUserIndex.problem; problem != "" {
		c.add("tls-user-index", "%s", problem)
	}
	c.oneOf("tls-min-version", s.TLSMinVersion, "tls1.2", "tls1.3")
	c.count("tls-client-depth", s.TLSClientDepth, 0, math.MaxUint8)
	flag, err := s.clientTLS().Check()
	if err == nil {
		return
	}
	files := map[string]string{"tls-cert": s.TLSCert, "tls-key": s.TLSKey, "tls-client-ca": s.TLSClientCA}
	if given, isFile := files[flag]; isFile && given == "" && s.TLSDir != "" {
		if flag = "tls-dir"; c.has(flag) { // one message is enough for a wrong directory
			return
		}
	}
	c.add(flag, "%v", err)
}

// checkAMQPSAddr validates the address for AMQP over TLS. usedBy names the other listeners by their
// addresses.
func (s *Serve) checkAMQPSAddr(c *check, usedBy map[string]string) {
	config := s.clientTLS()
	if _, _, err := splitAddress(s.AMQPAddr); isClosed(s.AMQPSAddr) || s.AMQPSAddr == "" && (err != nil || !config.Enabled()) {
		return
	}
	switch _, port, err := splitAddress(config.AMQPSAddr); {
	case config.AMQPSAddr == "":
		c.add("amqps-addr", "is required because the port of --amqp-addr is above %d",
			math.MaxUint16-amqpsOffset)
	case err != nil:
		c.add("amqps-addr", "%q: %v", config.AMQPSAddr, err)
	case port != 0 && usedBy[config.AMQPSAddr] != "":
		c.add("amqps-addr", "%s is already used by --%s-addr", config.AMQPSAddr, usedBy[config.AMQPSAddr])
	}
}

func (s *Serve) applyClientTLS(c *server.Config) { c.ClientTLS = s.clientTLS() }

// clientTLS returns the settings with their defaults filled in.
func (s *Serve) clientTLS() server.ClientTLS {
	c := server.ClientTLS{CertFile: s.TLSCert, KeyFile: s.TLSKey, ClientCAFile: s.TLSClientCA,
		Mode: server.ClientTLSMode(s.ClientTLSMode), ClientCerts: server.ClientCerts(s.TLSClientCerts),
		UserFrom: server.CertificateName(s.TLSUserFrom), UserIndex: s.TLSUserIndex.N, KeyPasswordFile: s.TLSKeyPasswordFile,
		AMQPSAddr: listenAddress(cmp.Or(s.AMQPSAddr, defaultAMQPSAddr(s.AMQPAddr))), MaxClientChain: s.TLSClientDepth.N + 2}
	if s.TLSMinVersion == "tls1.3" {
		c.MinVersion = tls.VersionTLS13
	}
	for _, item := range trimEach(s.TLSPortClientCerts) {
		if item == "" {
			continue
		}
		if c.PortClientCerts == nil {
			c.PortClientCerts = map[string]server.ClientCerts{}
		}
		protocol, mode, _ := strings.Cut(strings.ToLower(item), "=")
		c.PortClientCerts[strings.TrimSpace(protocol)] = server.ClientCerts(strings.TrimSpace(mode))
	}
	if s.TLSDir != "" {
		c.CertFile = cmp.Or(c.CertFile, filepath.Join(s.TLSDir, "cert.pem"))
		c.KeyFile = cmp.Or(c.KeyFile, filepath.Join(s.TLSDir, "key.pem"))
		ca := filepath.Join(s.TLSDir, "ca.pem")
		if _, err := os.Lstat(ca); c.ClientCerts != "" || !errors.Is(err, fs.ErrNotExist) {
			c.ClientCAFile = cmp.Or(c.ClientCAFile, ca)
		}
	}
	c.ProxyFrom, c.ForwardedFrom = validSources(s.ProxyProtocolFrom), validSources(s.ForwardedForFrom)
	return c
}

func validSources(list []string) (sources []netip.Prefix) {
	for _, text := range list {
		if source, ok := parseSource(text); ok {
			sources = append(sources, source)
		}
	}
	return sources
}

// defaultAMQPSAddr returns the address for TLS that goes with an AMQP address, or "" if none does.
func defaultAMQPSAddr(amqp string) string {
	host, port, err := splitAddress(amqp)
	switch {
	case err != nil || port > math.MaxUint16-amqpsOffset:
		return ""
	case port == amqpPort:
		port = amqpsPort
	case port != 0:
		port += amqpsOffset
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// parseSource parses an IP address or a CIDR range. IPv4-mapped addresses become IPv4.
func parseSource(text string) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(text)
	if ip, ipErr := netip.ParseAddr(text); ipErr == nil {
		p, err = netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	if p.Addr().Is4In6() {
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p.Masked(), err == nil && p.IsValid()
}
