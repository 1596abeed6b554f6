package cli

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
)

// httpURL returns the URL of a path on a node. config is nil for plain text.
func httpURL(config *tls.Config, address, path string) string {
	if config != nil {
		return "https://" + address + path
	}
	return "http://" + address + path
}

// doDirect sends an HTTP request to a node, ignoring any proxy set in the environment. Docker
// passes the host's proxy to every container, and a health check sent through the proxy would fail
// and get a healthy node restarted. config is nil for plain text.
func doDirect(request *http.Request, config *tls.Config) (*http.Response, error) {
	host := request.URL.Hostname()
	if config != nil && config.ServerName == "" && (host == "" || net.ParseIP(host).IsUnspecified()) {
		config = config.Clone()
		config.ServerName = "localhost" // where a listen address such as 0.0.0.0 leads
	}
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}}
	direct.CheckRedirect = func(next *http.Request, earlier []*http.Request) error {
		if config != nil && next.URL.Scheme != "https" || len(earlier) >= maxRedirects {
			return http.ErrUseLastResponse // never resend credentials in plain text
		}
		return nil
	}
	response, err := direct.Do(request)
	var failed *url.Error // unwrapped because its text repeats the address
	if errors.As(err, &failed) {
		err = failed.Err
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		return nil, errors.New("the port does not use TLS (see --no-tls)")
	}
	if hint := tlsHint(err); hint != "" {
		return nil, fmt.Errorf("%v%s", err, hint) // not wrapped, so that the hint is added only once
	}
	return response, err
}

const maxRedirects = 10

// refusalText returns the message in an error response, or its status if it has none.
func refusalText(response *http.Response) string {
	var body struct{ Message string }
	_ = json.NewDecoder(io.LimitReader(response.Body, 4<<10)).Decode(&body)
	return cmp.Or(body.Message, response.Status)
}
