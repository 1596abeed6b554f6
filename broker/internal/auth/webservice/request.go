package webservice

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
)

const (
	maxAnswerBytes = 4 << 10
	maxReasonBytes = 256
	maxRedirects   = 3
)

// ErrDenied means that the service has refused, or that the question was too long or invalid to ask.
var ErrDenied = errors.New("denied by the authentication service")

// answer is a decision of the service.
type answer struct {
	denial   error  // nil allows
	tags     string // separated by spaces
	question digest // zero for a login
}

// endpoint is one of the service's URLs.
type endpoint struct {
	url       *url.URL
	get       bool
	transport *http.Transport
	failed    atomic.Pointer[time.Time] // nil if the last request was answered
}

// encodeForm encodes alternating names and values, in their order.
func encodeForm(fields []string) string {
	var form strings.Builder
	for i := 0; i < len(fields); i += 2 {
		if i > 0 {
			form.WriteByte('&')
		}
		form.WriteString(fields[i] + "=" + url.QueryEscape(fields[i+1]))
	}
	return form.String()
}

// send asks one question, and follows the redirects that repeat it.
func (e *endpoint) send(ctx context.Context, form string) (status int, body string, err error) {
	target := new(*e.url)
	if e.get {
		target.RawQuery = strings.TrimPrefix(target.RawQuery+"&"+form, "&")
	}
	for redirects := 0; ; redirects++ {
		response, body, err := e.roundTrip(ctx, target, form)
		switch {
		case err != nil:
			return 0, "", err
		case !e.isRedirect(response.StatusCode):
			return response.StatusCode, body, nil
		case redirects == maxRedirects:
			return 0, "", fmt.Errorf("it redirects more than %d times", maxRedirects)
		}
		if target, err = follow(target, response.Header.Get("Location")); err != nil {
			return 0, "", err
		}
	}
}

// isRedirect reports whether a status asks for the same request at another URL. After 301 and 302, HTTP
// lets a client replace POST with GET.
func (e *endpoint) isRedirect(status int) bool {
	return status == http.StatusTemporaryRedirect || status == http.StatusPermanentRedirect ||
		e.get && (status == http.StatusMovedPermanently || status == http.StatusFound)
}

// follow returns the target of a redirect, if it may receive passwords. Its errors do not quote the
// location, which may repeat the request.
func follow(from *url.URL, location string) (*url.URL, error) {
	switch to, err := from.Parse(location); {
	case err != nil || location == "" || to.Scheme != "http" && to.Scheme != "https":
		return nil, errors.New("it redirects to an invalid URL")
	case !strings.EqualFold(to.Hostname(), from.Hostname()):
		return nil, errors.New("it redirects to another host; put that host into the URL")
	case from.Scheme == "https" && to.Scheme == "http":
		return nil, errors.New("it redirects from HTTPS to HTTP; put its final address into the URL")
	default:
		return to, nil
	}
}

// roundTrip makes one request, and reads and closes the response's body. It uses the transport directly,
// which does not add the URL to errors.
func (e *endpoint) roundTrip(ctx context.Context, target *url.URL, form string) (_ *http.Response, body string, _ error) {
	method, content := http.MethodPost, io.Reader(strings.NewReader(form))
	if e.get {
		method, content = http.MethodGet, nil
	}
	r, err := http.NewRequestWithContext(ctx, method, target.String(), content)
	if err != nil {
		return nil, "", errors.New("the URL is invalid")
	}
	if !e.get {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header["Idempotency-Key"] = nil // not sent; repeats a request on a connection that was closed as idle
	}
	if user := e.url.User; user != nil {
		password, _ := user.Password()
		r.SetBasicAuth(user.Username(), password)
	}
	response, err := e.transport.RoundTrip(r)
	if err != nil {
		return nil, "", withoutResponse(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes+1))
	if err != nil {
		return nil, "", withoutResponse(err)
	}
	return response, string(text), nil
}

// failedWithin reports whether the last request got no decision, and ended less than d ago.
func (e *endpoint) failedWithin(d time.Duration) bool {
	at := e.failed.Load()
	return at != nil && time.Since(*at) < d
}

// withoutResponse replaces an error that may quote the response, which can repeat the request.
func withoutResponse(err error) error {
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return e
	}
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return e
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errTimeout
	}
	return errors.New("the connection ended without a valid HTTP response")
}

// parseAnswer returns the decision in a response. redact removes secrets from a reason.
func parseAnswer(status int, body string, redact func(string) string) (answer, error) {
	switch {
	case status == http.StatusNotFound || status == http.StatusMethodNotAllowed: // also from a proxy without a backend
		return answer{}, fmt.Errorf("the response has status %d; check the URL and --auth-http-method", status)
	case status/100 == 4 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests:
		return answer{denial: fmt.Errorf("%w with status %d", ErrDenied, status)}, nil
	case status != http.StatusOK && status != http.StatusCreated:
		return answer{}, fmt.Errorf("the response has status %d", status)
	case len(body) > maxAnswerBytes:
		return answer{}, fmt.Errorf("the response is longer than %d bytes", maxAnswerBytes)
	}
	word, rest := strings.TrimSpace(strings.TrimPrefix(body, "\ufeff")), ""
	if at := strings.IndexFunc(word, unicode.IsSpace); at >= 0 {
		word, rest = word[:at], strings.TrimSpace(word[at:])
	}
	switch word = strings.ToLower(word); {
	case word == "allow":
		return answer{tags: strings.Join(strings.Fields(strings.ToLower(rest)), " ")}, nil
	case word == "deny" && rest == "":
		return answer{denial: ErrDenied}, nil
	case word == "deny":
		rest = redact(rest)
		return answer{denial: fmt.Errorf("%w: %s", ErrDenied, rest[:min(len(rest), maxReasonBytes)])}, nil
	}
	return answer{}, errors.New("the response begins with neither allow nor deny")
}

// redact removes a password and the URL's secrets from a text of the service.
func (e *endpoint) redact(text, password string) string {
	own, _ := e.url.User.Password()
	for _, secret := range []string{password, own, e.url.RawQuery, strings.Trim(e.url.Path, "/")} {
		if secret != "" {
			text = strings.NewReplacer(secret, "***", url.QueryEscape(secret), "***").Replace(text)
		}
	}
	return text
}
