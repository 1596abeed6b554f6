package tlsconfig

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"
)

// maxErrorText limits the part of an explanation that a peer can influence, in bytes.
const maxErrorText = 200

const (
	noCommonVersion = "the peer has no TLS version in common with this node; it needs TLS 1.2 or later"
	noCommonCipher  = "the peer supports no cipher suite or key type that this node offers; " +
		"update its TLS library or settings"
)

// alerts explains the alerts that a peer sends, by their text in crypto/tls, which exports no type
// for a received alert.
var alerts = map[string]string{
	"tls: bad certificate": "the peer rejected this node's certificate; " +
		"it must trust the issuing CA and connect to a name that the certificate lists",
	"tls: unknown certificate": "the peer rejected this node's certificate; " +
		"it must trust the issuing CA and connect to a name that the certificate lists",
	"tls: unknown certificate authority": "the peer rejected this node's certificate " +
		"because it does not trust the issuing CA; add that CA to the peer's CA file",
	"tls: expired certificate": "the peer rejected this node's certificate as expired or not " +
		"yet valid; renew it, or check both clocks",
	"tls: revoked certificate": "the peer rejected this node's certificate as revoked; replace it",
	"tls: unsupported certificate": "the peer rejected this node's certificate as unsuitable; " +
		"check its key type and key usage",
	"tls: certificate required": "the peer requires a certificate from a CA that it trusts, " +
		"and this node has none",
	"tls: protocol version not supported": noCommonVersion,
	"tls: handshake failure": "the peer refused the handshake; it may require a certificate " +
		"from another CA, or other cipher suites",
}

// refusals explains the untyped errors of crypto/tls, by a part of their text.
var refusals = []struct{ text, explanation string }{
	{"didn't provide a certificate", "the peer presented no certificate, but one is required; " +
		"give it one from a CA that this node trusts"},
	{"unsupported versions", noCommonVersion},
	{"unsupported protocol version", noCommonVersion},
	{"no cipher suite supported", noCommonCipher},
	{"signature algorithms", noCommonCipher},
	// OpenSSL clients send the alert that rejects a TLS 1.3 certificate without encryption.
	{"bad record MAC", "the peer ended the handshake with an unreadable record, which usually means " +
		"that it rejected this node's certificate; it must trust the issuing CA and connect to a " +
		"name that the certificate lists"},
}

// Explain returns one sentence that gives the cause of a failed handshake and its remedy. It
// applies to both sides and calls the other one "the peer".
func Explain(err error) string {
	if err == nil {
		return ""
	}
	if text := explainCertificate(err); text != "" {
		return text
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		if text := alerts[op.Err.Error()]; text != "" {
			return text
		}
		return fmt.Sprintf("the peer ended the handshake (%v); see its log", op.Err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "the peer sent data that is not TLS 1.2 or later; enable TLS on it"
	}
	for _, r := range refusals {
		if strings.Contains(err.Error(), r.text) {
			return r.explanation
		}
	}
	switch {
	case Abandoned(err):
		return "the peer closed the connection during the TLS handshake without giving a reason"
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return "the peer did not complete the TLS handshake in time"
	}
	return clip(err.Error())
}

// Abandoned reports whether a handshake failed because the peer closed the connection without an
// alert. Correct clients do that when they cancel a dial, so it shows no cause.
func Abandoned(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// explainCertificate explains why the peer's certificate was rejected, or returns "".
func explainCertificate(err error) string {
	if e, ok := errors.AsType[x509.UnknownAuthorityError](err); ok && e.Cert != nil {
		return fmt.Sprintf("%s was issued by %.100q, which is not a trusted CA; "+
			"issue it from a trusted CA, or add that CA to the CA file", subject(e.Cert), e.Cert.Issuer)
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok && e.Certificate != nil {
		return fmt.Sprintf("%s is not valid for %.100q; issue one that lists this name",
			subject(e.Certificate), e.Host)
	}
	e, ok := errors.AsType[x509.CertificateInvalidError](err)
	if !ok || e.Cert == nil {
		return ""
	}
	switch {
	case e.Reason == x509.Expired && time.Now().Before(e.Cert.NotBefore):
		return fmt.Sprintf("%s is not valid until %s; check both clocks",
			subject(e.Cert), stamp(e.Cert.NotBefore))
	case e.Reason == x509.Expired:
		return fmt.Sprintf("%s expired at %s; renew it", subject(e.Cert), stamp(e.Cert.NotAfter))
	case e.Reason == x509.IncompatibleUsage:
		return subject(e.Cert) + " has the wrong extended key usage; " +
			"a client needs clientAuth, and a server serverAuth"
	}
	return fmt.Sprintf("%s is invalid (%s); issue a new one", subject(e.Cert), clip(e.Error()))
}

func subject(c *x509.Certificate) string {
	return fmt.Sprintf("the peer's certificate %.100q", c.Subject)
}

func clip(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxErrorText)], "?") }
