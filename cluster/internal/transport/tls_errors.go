package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// These reasons are sent to the dialer, and both nodes log them.
const (
	reasonTLSRequired = "the accepting node requires TLS and the dialing node sent plain text: start the " +
		"dialing node with --tls-dir or --cluster-secret-file, and --cluster-tls prefer or require"
	reasonTLSOff = "the dialing node uses TLS and the accepting node does not: start the accepting node " +
		"with --tls-dir or --cluster-secret-file"
)

const (
	remedyCA = "give both nodes directories from the same warren tls init, and finish each stage of a " +
		"rotation on all nodes before the next"
	remedyExpiry = "renew it with warren tls node, or correct the clocks"
)

var errNoCertificate = errors.New("tls: client didn't provide a certificate") // as in crypto/tls

// explainTLS returns the cause and remedy of a failed handshake, on either side. It returns "" if
// the connection merely ended or timed out. own is this node's certificate.
func explainTLS(err error, own *tls.Certificate) string {
	if e, ok := errors.AsType[x509.UnknownAuthorityError](err); ok && e.Cert != nil {
		return fmt.Sprintf("the other node's certificate %.64q is signed by %.64q, which is not in this node's "+
			"cluster-ca.pem: %s", e.Cert.Subject.CommonName, e.Cert.Issuer.CommonName, remedyCA)
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Cert != nil {
		name := fmt.Sprintf("the other node's certificate %.64q", e.Cert.Subject.CommonName)
		if e.Reason == x509.Expired {
			return name + " " + explainValidity(e.Cert)
		}
		return name + " is not valid for both server and client authentication: issue one with warren tls node"
	}
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && string(e.RecordHeader[:4]) == prefaceMagic {
		return reasonTLSOff
	}
	// crypto/tls exports no type for a received alert, nor for most of its own errors.
	op, _ := errors.AsType[*net.OpError](err)
	switch text := err.Error(); {
	case op != nil && op.Op == "remote error" && strings.Contains(text, "certificate"):
		return explainRejection(text, own)
	case op != nil && op.Op != "remote error" && op.Op != "local error", !strings.Contains(text, "tls: "):
		return ""
	case text == errNoCertificate.Error():
		return "the other side presented no certificate: only nodes started with --tls-dir or " +
			"--cluster-secret-file may use the Raft port"
	default:
		return fmt.Sprintf("%.200s: check that the other side is a Warren node started with --tls-dir or "+
			"--cluster-secret-file", text)
	}
}

// explainRejection explains an alert about this node's certificate.
func explainRejection(alert string, own *tls.Certificate) string {
	const rejected = "the other node rejected this node's cluster-cert.pem"
	now := time.Now()
	switch leaf := own.Leaf; {
	case leaf != nil && (now.After(leaf.NotAfter) || now.Before(leaf.NotBefore)):
		return rejected + ", which " + explainValidity(leaf)
	case strings.Contains(alert, "expired"):
		return rejected + " as expired or not yet valid: " + remedyExpiry
	}
	return rejected + ", most likely because its CA is not in that node's cluster-ca.pem: " + remedyCA
}

func explainValidity(c *x509.Certificate) string {
	if time.Now().Before(c.NotBefore) {
		return "is not valid until " + c.NotBefore.UTC().Format(time.RFC3339) + ": correct the clocks"
	}
	return "expired at " + c.NotAfter.UTC().Format(time.RFC3339) + ": " + remedyExpiry
}
