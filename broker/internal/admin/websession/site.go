package websession

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Site describes how the HTTP port appears to browsers and proxies. server.HTTP explains the fields.
type Site struct {
	PathPrefix  string
	Headers     http.Header
	CORSOrigins []string
	CORSMaxAge  time.Duration
}

// roots are the first segments of all routes. They tell a prefix such as /api from a route.
var roots = []string{"", "api", "v1", "console", "js", "status", "metrics", "healthz"}

// Wrap returns a handler that applies the settings, and passes requests to next without the prefix.
func (s Site) Wrap(next http.Handler) http.Handler {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		maps.Copy(w.Header(), s.Headers.Clone())
		if len(s.CORSOrigins) > 0 && strings.HasPrefix(r.URL.EscapedPath(), "/api/") {
			s.serveCORS(w, r, next)
		} else {
			next.ServeHTTP(w, r)
		}
	})
	name := strings.Trim(s.PathPrefix, "/")
	if name == "" {
		return handler
	}
	prefix := "/" + name
	stripping := http.StripPrefix(prefix, handler)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rest, prefixed := strings.CutPrefix(r.URL.Path, prefix+"/")
		switch root, _, _ := strings.Cut(rest, "/"); {
		case prefixed && slices.Contains(roots, root):
			stripping.ServeHTTP(w, r)
		case r.URL.Path == prefix && !slices.Contains(roots, name): // the console's links are relative
			http.Redirect(w, r, prefix+"/", http.StatusMovedPermanently)
		default:
			handler.ServeHTTP(w, r)
		}
	})
}

// serveCORS lets the pages of the listed origins use the management API.
func (s Site) serveCORS(w http.ResponseWriter, r *http.Request, next http.Handler) {
	origin, h := r.Header.Get("Origin"), w.Header()
	h.Add("Vary", "Origin")
	allows := func(o string) bool { return o == "*" || strings.EqualFold(strings.TrimSuffix(o, "/"), origin) }
	if origin == "" || !slices.ContainsFunc(s.CORSOrigins, allows) {
		next.ServeHTTP(w, r)
		return
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Allow-Credentials", "true")
	if r.Method == http.MethodOptions {
		h.Set("Access-Control-Allow-Methods", "HEAD, GET, PUT, POST, DELETE, OPTIONS")
		h.Set("Access-Control-Allow-Headers", r.Header.Get("Access-Control-Request-Headers"))
		h.Set("Access-Control-Max-Age", strconv.FormatInt(int64(s.CORSMaxAge/time.Second), 10))
		return
	}
	r = r.Clone(r.Context())
	r.Header.Del("Origin") // the leader's check for cross-origin changes then admits the request
	r.Header.Del("Sec-Fetch-Site")
	next.ServeHTTP(w, r)
}
