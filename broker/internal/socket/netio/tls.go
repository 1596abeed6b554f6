package netio

import (
	"context"
	"net"
)

// MaxTLSUser is the maximum length of TLSInfo.User in bytes, which is that of a user name.
const MaxTLSUser = 255

// TLSInfo describes a client's TLS connection, which may end on another node.
type TLSInfo struct {
	Version string // such as "TLS 1.3"
	Cipher  string
	// ServerName is the host name that the client has sent, or "". Relays do not pass it on.
	ServerName string
	// User is the login name in the client's certificate. It is "" unless the client presented a
	// certificate and the node verified it.
	User string
	// OtherUser is RabbitMQ's spelling of User, if that differs. Relays do not pass it on.
	OtherUser string
	// Certificate is zero unless the node verified a certificate.
	Certificate CertificateInfo
}

// CertificateInfo describes a client's certificate in listings. Each text has at most MaxTLSUser
// bytes, and must not be used for authentication.
type CertificateInfo struct{ Subject, Issuer, Validity string }

// TLSOf returns the TLS details of a client connection, or nil if it is not encrypted. Call it only
// after data has been read from c, which completes the TLS handshake.
func TLSOf(c net.Conn) *TLSInfo {
	if secure, ok := c.(interface{ TLSInfo() *TLSInfo }); ok {
		return secure.TLSInfo()
	}
	return nil
}

type tlsKey struct{}

// WithTLS returns a context that carries the TLS details of an HTTP request's client.
func WithTLS(ctx context.Context, info *TLSInfo) context.Context {
	return context.WithValue(ctx, tlsKey{}, info)
}

// TLSFrom returns the details that WithTLS stored, or nil.
func TLSFrom(ctx context.Context) *TLSInfo {
	info, _ := ctx.Value(tlsKey{}).(*TLSInfo)
	return info
}
