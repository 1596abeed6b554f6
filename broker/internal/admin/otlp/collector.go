package otlp

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	service "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
)

const (
	requestTimeout   = 10 * time.Second
	maxResponseBytes = 64 << 10 // for the headers, and again for the body
	protobuf         = "application/x-protobuf"
)

// Collector is the client of an OTLP endpoint.
type Collector struct {
	url       *url.URL
	header    http.Header
	redactor  *strings.Replacer // hides credentials, which a response may repeat
	transport *http.Transport   // used without http.Client, so that no redirect is followed
}

// NewCollector checks the settings without contacting the endpoint. Its errors do not quote the URL.
func NewCollector(endpoint string, header http.Header, caFile string) (*Collector, error) {
	u, err := parseEndpoint(endpoint)
	if err != nil {
		return nil, fmt.Errorf("--otlp-endpoint: %w", err)
	}
	if caFile != "" && u.Scheme != "https" {
		return nil, errors.New("--otlp-ca: needs an --otlp-endpoint that starts with https://")
	}
	roots, err := oauth.ReadRoots(caFile)
	if err != nil {
		return nil, fmt.Errorf("--otlp-ca: %w", err)
	}
	own := http.Header{}
	for name, values := range header {
		own[http.CanonicalHeaderKey(name)] = slices.Clone(values)
	}
	if u.User != nil {
		if own.Get("Authorization") != "" {
			return nil, errors.New("--otlp-endpoint: a user cannot be combined with an Authorization header; remove one of them")
		}
		password, _ := u.User.Password()
		own.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	c := &Collector{url: u, header: own, redactor: newRedactor(u, own), transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots},
		TLSHandshakeTimeout: requestTimeout, IdleConnTimeout: time.Minute, MaxResponseHeaderBytes: maxResponseBytes}}
	own.Set("Content-Type", protobuf)
	return c, nil
}

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("must be an http:// or https:// URL, such as http://localhost:4318")
	}
	// With such a character in a password, part of the login would be taken for the host.
	if strings.ContainsAny(text, "# ") || strings.Contains(u.RequestURI(), "@") {
		return nil, errors.New("percent-encode any space, #, /, ? or @ in the user, the password or a parameter")
	}
	if port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16); err != nil || port == 0 {
		return nil, errors.New("the port must be between 1 and 65535")
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/traces"
	}
	return u, nil
}

func newRedactor(u *url.URL, header http.Header) *strings.Replacer {
	user, password, _ := (&http.Request{Header: header}).BasicAuth()
	secrets := []string{user, password, u.RawQuery}
	for _, values := range u.Query() {
		secrets = append(secrets, values...)
	}
	for _, values := range header {
		secrets = append(secrets, strings.Fields(strings.Join(values, " "))...)
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) }) // one may start with another
	var pairs []string
	for _, secret := range secrets {
		if secret != "" {
			pairs = append(pairs, secret, "***", url.QueryEscape(secret), "***")
		}
	}
	return strings.NewReplacer(pairs...)
}

// result is the outcome of one request. The zero value means that all spans were accepted.
type result struct {
	retry      bool
	retryAfter time.Duration
	rejected   int    // spans that must not be sent again
	cause      string // in Warren's words
	detail     string // in those of the network or the collector; only for the log
}

func (c *Collector) send(ctx context.Context, body []byte, spans int) (r result) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "", bytes.NewReader(body))
	request.URL, request.Header, request.Host = c.url, c.header, c.header.Get("Host")
	response, err := c.transport.RoundTrip(request)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		r = result{retry: true, cause: "its certificate cannot be verified; see --otlp-ca", detail: err.Error()}
	} else if err != nil {
		r = result{retry: true, cause: "no HTTP response", detail: err.Error()}
	} else {
		defer response.Body.Close()
		r = interpret(response, spans)
	}
	if r.cause != "" && c.url.Port() == "4317" {
		r.cause += "; port 4317 is usually for gRPC, but Warren uses HTTP, so try 4318"
	}
	r.detail = clean(c.redactor.Replace(r.detail))
	return r
}

func interpret(response *http.Response, spans int) result {
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // the status holds even so
	kind := strings.ToLower(response.Header.Get("Content-Type"))
	if response.StatusCode/100 == 2 {
		return interpretSuccess(kind, body, spans)
	}
	r := result{rejected: spans, cause: fmt.Sprintf("HTTP status %d", response.StatusCode), detail: string(body)}
	var status service.ExportTracePartialSuccess // has the field numbers and wire types of google.rpc.Status
	if strings.Contains(kind, "protobuf") && proto.Unmarshal(body, &status) == nil {
		r.detail = status.ErrorMessage
	}
	switch code := response.StatusCode; {
	case code == 429 || code == 502 || code == 503 || code == 504:
		r.retry, r.rejected, r.retryAfter = true, 0, retryAfter(response.Header.Get("Retry-After"))
	case code == 401 || code == 403: // the text may hold part of a credential
		r.cause, r.detail = r.cause+"; check the credentials in --otlp-headers-file", ""
	case code == 404 || code == 405:
		r.cause += "; the path of --otlp-endpoint usually ends with /v1/traces"
	case code/100 == 3:
		r.cause, r.detail = r.cause+"; redirects are not followed, so give the final URL", ""
	}
	return r
}

// interpretSuccess also accepts JSON and plain text, although OTLP prescribes protobuf.
func interpretSuccess(kind string, body []byte, spans int) result {
	var answer service.ExportTraceServiceResponse
	var err error
	switch {
	case len(body) == 0:
	case strings.Contains(kind, "protobuf"):
		err = proto.Unmarshal(body, &answer)
	case strings.Contains(kind, "json"):
		err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(body, &answer)
	case strings.Contains(kind+http.DetectContentType(body), "html"):
		return result{rejected: spans, cause: "--otlp-endpoint answers with a web page; collectors usually use port 4318"}
	}
	if err != nil {
		return result{rejected: spans, cause: "--otlp-endpoint does not answer in OTLP"}
	}
	if p := answer.PartialSuccess; p.GetRejectedSpans() > 0 {
		return result{rejected: int(min(p.RejectedSpans, int64(spans))), cause: "the collector rejected them", detail: p.ErrorMessage}
	}
	return result{}
}

// retryAfter parses seconds or a date. It returns 0 for anything else.
func retryAfter(value string) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return time.Until(date)
	}
	seconds, _ := strconv.ParseUint(value, 10, 16) // saturates
	return time.Duration(seconds) * time.Second
}
