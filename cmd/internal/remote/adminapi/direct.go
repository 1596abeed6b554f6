package adminapi

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
)

const maxRedirects = 10

// Direct sends an HTTP request to a node, ignoring any proxy set in the environment. Docker passes
// the host's proxy to every container, and a health check sent through the proxy would fail and get
// a healthy node restarted. config may be nil. An error does not repeat the request's URL.
func Direct(request *http.Request, config *tls.Config) (*http.Response, error) {
	host := request.URL.Hostname()
	if config != nil && config.ServerName == "" && (host == "" || net.ParseIP(host).IsUnspecified()) {
		config = config.Clone()
		config.ServerName = "localhost" // where a listen address such as 0.0.0.0 leads
	}
	direct := http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: config},
		CheckRedirect: checkRedirect,
	}
	response, err := direct.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	return response, err
}

// checkRedirect stops at a redirect that would resend credentials in plain text, or that would turn
// a change into a GET, whose success means nothing.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	last := earlier[len(earlier)-1]
	downgrade := last.URL.Scheme == "https" && next.URL.Scheme != "https"
	if downgrade || next.Method != last.Method || len(earlier) >= maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}
