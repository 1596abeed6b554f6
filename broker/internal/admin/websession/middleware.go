package websession

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

const (
	tokenHeader = "Warren-Session"
	lifetime    = auth.SessionLifetime
)

// Wrap returns a handler that serves Path and the login at the identity provider, and passes other
// requests to next. If a request has the Warren-Session header, next sees the session's credentials
// in the Authorization header, or none if the session is not valid.
func Wrap(c Config, next http.Handler) http.Handler {
	sessions := &endpoint{Config: c, origin: http.NewCrossOriginProtection(),
		anyone: make(slots, maxProviderRequests), users: make(slots, maxProviderRequests)}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.EscapedPath()
		atEndpoint := path == Path || strings.HasPrefix(path, providerPath)
		if token := r.Header.Get(tokenHeader); token != "" {
			w = noPrompt{w}
			if changesSession := atEndpoint && (r.Method == http.MethodPost || r.Method == http.MethodDelete); !changesSession {
				r = withCredentials(r, token)
			}
		}
		switch {
		case atEndpoint:
			sessions.ServeHTTP(w, r)
		case path == "/"+callbackPath && r.Method == http.MethodGet && c.Provider != nil:
			returnToConsole(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// withCredentials returns a copy of r that has the credentials in place of the token and its key.
// It drops any that the browser has cached from a Basic login, which would outlast a logout.
func withCredentials(r *http.Request, token string) *http.Request {
	key, err := r.Cookie(cookieName(r))
	r = r.Clone(r.Context())
	for _, name := range []string{"Authorization", "Cookie", tokenHeader, httpauth.SessionHeader} {
		r.Header.Del(name)
	}
	if err != nil {
		return r
	}
	r.Header.Set(httpauth.SessionHeader, sessionID(key.Value))
	if credentials := unseal(token, key.Value, time.Now()); isHeaderValue(credentials) {
		r.Header.Set("Authorization", credentials)
	}
	return r
}

// isHeaderValue reports whether s can be forwarded in a header. A client can seal any bytes.
func isHeaderValue(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// cookieName includes the port, because browsers share cookies among all ports of a host.
func cookieName(r *http.Request) string {
	return "warren-key" + (&url.URL{Host: r.Host}).Port()
}

// cookiePath returns the path of the console in the browser's URL. A proxy may serve several
// clusters under one host, and none of them may get the key to another's credentials.
func cookiePath(r *http.Request) string {
	probe := http.Cookie{Name: cookieName(r), Path: r.URL.Query().Get("path")}
	if !strings.HasPrefix(probe.Path, "/") || probe.Valid() != nil {
		return "/"
	}
	return probe.Path
}

// setCookie stores a secret in the browser. A negative maxAge, in seconds, deletes it.
func setCookie(w http.ResponseWriter, r *http.Request, name, value string, maxAge int) {
	// Behind a proxy that ends TLS, only the origin shows the scheme that the browser uses.
	secure := r.TLS != nil || netio.TLSFrom(r.Context()) != nil ||
		strings.HasPrefix(r.Header.Get("Origin"), "https://")
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: cookiePath(r), MaxAge: maxAge,
		HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode})
}

// noPrompt removes the challenge from a response, so the browser does not open its own login dialog.
type noPrompt struct{ http.ResponseWriter }

func (w noPrompt) WriteHeader(status int) {
	w.Header().Del("WWW-Authenticate")
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap lets http.ResponseController flush and set deadlines.
func (w noPrompt) Unwrap() http.ResponseWriter { return w.ResponseWriter }
