package adminapi

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

const maxErrorBytes = 4 << 20

// Error is a response with a status other than 2xx.
type Error struct {
	Status   int
	Reason   string // the server's explanation, or the name of the status
	Problems []Note // the problems of an invalid definitions file
}

func (e *Error) Error() string { return e.Reason }

// Status returns the HTTP status that caused err, or 0 if there was no response.
func Status(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

func readError(response *http.Response) *Error {
	var body struct {
		Reason, Message string
		Problems        []Note
	}
	// A proxy's error page is not JSON, and is described by its status.
	_ = json.NewDecoder(io.LimitReader(response.Body, maxErrorBytes)).Decode(&body)
	reason := cmp.Or(strings.TrimSpace(body.Reason), body.Message, "HTTP status "+response.Status)
	return &Error{Status: response.StatusCode, Reason: reason, Problems: body.Problems}
}

// unreachable is the failure to get a complete response from a node.
type unreachable struct {
	host string
	err  error
}

func (u *unreachable) Error() string { return fmt.Sprintf("no response from %s: %v", u.host, u.err) }
func (u *unreachable) Unwrap() error { return u.err }

// Temporary reports whether the request may succeed later or on another node: the node is
// unreachable or has no leader. A TLS mismatch is not temporary.
func Temporary(err error) bool {
	if _, ok := errors.AsType[*unreachable](err); !ok {
		status := Status(err)
		return status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
	}
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		return false
	}
	return !errors.Is(err, http.ErrSchemeMismatch) && !errors.As(err, new(tls.RecordHeaderError)) &&
		!errors.As(err, new(*tls.CertificateVerificationError))
}
