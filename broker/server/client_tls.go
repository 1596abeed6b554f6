package server

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/socket/certname"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
)

// ClientTLS configures TLS and the PROXY protocol for clients. The zero value disables both.
type ClientTLS struct {
	// CertFile and KeyFile hold the node's certificate chain and key, and ClientCAFile the CAs of
	// client certificates. They are PEM files, which are reloaded when they change. Intermediate
	// certificates that CertFile lacks are taken from ClientCAFile.
	CertFile, KeyFile, ClientCAFile string

	Mode        ClientTLSMode   // by default ClientTLSRequire with a CertFile, else ClientTLSOff
	ClientCerts ClientCerts     // by default ClientCertsOptional with a ClientCAFile, else none
	UserFrom    CertificateName // UserFromCommonName by default

	// AMQPSAddr is the listen address for AMQP over TLS. An empty one disables that listener. The
	// native and HTTP listeners detect TLS.
	AMQPSAddr string

	// ProxyFrom lists the sources whose PROXY protocol headers are honoured, on all client ports.
	ProxyFrom []netip.Prefix

	KeyPasswordFile string // holds the passphrase of KeyFile, if that is encrypted
	UserIndex       int    // selects among the alternative names of the type UserFrom; 0 is the first

	// ForwardedFrom lists the sources whose X-Forwarded-For headers are honoured, for HTTP and WebSocket.
	ForwardedFrom []netip.Prefix
	MinVersion    uint16 // as in crypto/tls; never below TLS 1.2
	// MaxClientChain, unless 0, limits the certificates in a client's chain, including the trusted CA.
	MaxClientChain int
	// PortClientCerts overrides ClientCerts for the ports of some protocols: native, amqps, mqtts, stomps,
	// streams, web-mqtts, web-stomps, https or metrics-tls. The last two include the ports that detect TLS.
	PortClientCerts map[string]ClientCerts
}

// ClientTLSMode tells whether clients use TLS.
type ClientTLSMode string

// The values of ClientTLSMode.
const (
	ClientTLSOff     ClientTLSMode = "off"     // only plain text
	ClientTLSAllow   ClientTLSMode = "allow"   // TLS and plain text
	ClientTLSRequire ClientTLSMode = "require" // only TLS, except for health checks
)

// ClientCerts tells whether TLS clients present a certificate.
type ClientCerts string

// The values of ClientCerts.
const (
	ClientCertsNone     ClientCerts = "none"     // clients are not asked for one
	ClientCertsOptional ClientCerts = "optional" // one that a client presents must be valid
	ClientCertsRequired ClientCerts = "required" // the handshake fails without a valid one
)

var clientAuth = map[ClientCerts]tls.ClientAuthType{ClientCertsNone: tls.NoClientCert,
	ClientCertsOptional: tls.VerifyClientCertIfGiven, ClientCertsRequired: tls.RequireAndVerifyClientCert}

// tlsProtocols lists the keys of ClientTLS.PortClientCerts.
var tlsProtocols = []string{"native", "amqps", "mqtts", "stomps", "streams", "web-mqtts", "web-stomps", "https", "metrics-tls"}

// CertificateName selects the part of a client certificate that is the user name.
type CertificateName string

// The values of CertificateName.
const (
	UserFromCommonName        CertificateName = "common-name"
	UserFromDistinguishedName CertificateName = "distinguished-name"
	UserFromDNS               CertificateName = "dns"
	UserFromEmail             CertificateName = "email"
	UserFromURI               CertificateName = "uri"
	UserFromOtherName         CertificateName = "other-name"
)

var certificateNames = map[CertificateName]certname.Func{
	UserFromCommonName: certname.CommonName, UserFromDistinguishedName: certname.DistinguishedName,
	UserFromDNS: certname.DNS, UserFromEmail: certname.Email, UserFromURI: certname.URI,
	UserFromOtherName: certname.OtherName,
}

var fileFlags = map[tlsconfig.Role]string{
	tlsconfig.CertFile: "tls-cert", tlsconfig.KeyFile: "tls-key", tlsconfig.CAFile: "tls-client-ca",
	tlsconfig.PasswordFile: "tls-key-password-file",
}

// Enabled reports whether clients can use TLS.
func (c ClientTLS) Enabled() bool { return c.mode() != ClientTLSOff }

func (c ClientTLS) proxied() bool { return len(c.ProxyFrom)+len(c.ForwardedFrom) > 0 }

func (c ClientTLS) mode() ClientTLSMode {
	if c.CertFile == "" {
		return cmp.Or(c.Mode, ClientTLSOff)
	}
	return cmp.Or(c.Mode, ClientTLSRequire)
}

// Check validates the configuration and reads its files. With an error, it returns the name of the
// flag of warren serve that corresponds to the invalid field, without dashes.
func (c ClientTLS) Check() (flag string, err error) {
	_, flag, err = c.load(nil)
	return flag, err
}

// load is like Check, and also returns the files' contents, or nil if TLS is off.
func (c ClientTLS) load(log *slog.Logger) (store *tlsconfig.Store, flag string, err error) {
	if flag, err := c.checkFields(); err != nil || !c.Enabled() {
		return nil, flag, err
	}
	files := tlsconfig.Files{Cert: c.CertFile, Key: c.KeyFile, Password: c.KeyPasswordFile, CA: c.ClientCAFile}
	if c.ClientCerts == ClientCertsNone && !c.somePortAsks() {
		files.Use = tlsconfig.ServeOnly
	}
	store, err = tlsconfig.Load(files, log)
	if bad, ok := errors.AsType[*tlsconfig.FileError](err); ok {
		flag = fileFlags[bad.Role]
	}
	return store, flag, err
}

// somePortAsks reports whether PortClientCerts makes a port ask for certificates.
func (c ClientTLS) somePortAsks() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.PortClientCerts)), func(m ClientCerts) bool { return m != ClientCertsNone })
}

func (c ClientTLS) checkPorts() error {
	for _, protocol := range slices.Sorted(maps.Keys(c.PortClientCerts)) {
		if !slices.Contains(tlsProtocols, protocol) {
			return fmt.Errorf("the protocol %q must be one of %s", protocol, strings.Join(tlsProtocols, ", "))
		}
		if _, known := clientAuth[c.PortClientCerts[protocol]]; !known {
			return fmt.Errorf("write %[1]s=none, %[1]s=optional or %[1]s=required", protocol)
		}
	}
	if c.somePortAsks() && c.ClientCAFile == "" && c.Mode != ClientTLSOff {
		return errors.New("needs --tls-client-ca to ask for certificates")
	}
	return nil
}

func (c ClientTLS) checkFields() (flag string, err error) {
	if err := c.checkPorts(); err != nil {
		return "tls-port-client-certs", err
	}
	asksForCerts := c.ClientCerts == ClientCertsOptional || c.ClientCerts == ClientCertsRequired
	switch mode := c.mode(); {
	case mode != ClientTLSOff && mode != ClientTLSAllow && mode != ClientTLSRequire:
		return "client-tls", fmt.Errorf("%q must be one of off, allow, require", mode)
	case !asksForCerts && c.ClientCerts != ClientCertsNone && c.ClientCerts != "":
		return "tls-client-certs", fmt.Errorf("%q must be one of none, optional, required", c.ClientCerts)
	case c.UserFrom != "" && certificateNames[c.UserFrom] == nil:
		return "tls-user-from", fmt.Errorf(
			"%q must be one of common-name, distinguished-name, dns, email, uri, other-name", c.UserFrom)
	case c.UserIndex < 0:
		return "tls-user-index", errors.New("must not be negative")
	case c.UserIndex > 0 && (c.UserFrom == "" || c.UserFrom == UserFromCommonName || c.UserFrom == UserFromDistinguishedName):
		return "tls-user-index", errors.New("needs --tls-user-from dns, email, uri or other-name")
	case c.Mode == ClientTLSOff:
	case c.CertFile == "" && (c.Mode != "" || c.KeyFile != "" || c.ClientCAFile != "" || asksForCerts):
		return "tls-cert", errors.New("is required by the other TLS settings; set it or --tls-dir")
	case c.CertFile != "" && c.KeyFile == "":
		return "tls-key", errors.New("is required with --tls-cert; it may name the same file")
	case asksForCerts && c.ClientCAFile == "":
		return "tls-client-ca", fmt.Errorf("is required with --tls-client-certs %s", c.ClientCerts)
	}
	return "", nil
}

func (c ClientTLS) user(certificate *x509.Certificate) certname.User {
	return certificateNames[cmp.Or(c.UserFrom, UserFromCommonName)](certificate, c.UserIndex)
}
