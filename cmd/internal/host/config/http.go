package config

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

// Web holds the settings for browsers and proxies.
type Web struct {
	HTTPPathPrefix string   `name:"http-path-prefix" env:"WARREN_HTTP_PATH_PREFIX" placeholder:"PATH" group:"Clients" help:"Path, such as /mq, below which the HTTP port also serves all its routes, for a proxy that does not remove it."`
	HTTPHeaders    []string `name:"http-headers" env:"WARREN_HTTP_HEADERS" sep:"," commas:"" placeholder:"NAME:VALUE" group:"Clients" help:"Comma-separated headers for all responses of the HTTP port, such as Strict-Transport-Security:max-age=600. They replace the console's headers of the same names."`
	CORSOrigins    []string `name:"cors-origins" env:"WARREN_CORS_ORIGINS" sep:"," placeholder:"ORIGIN" group:"Clients" help:"Comma-separated origins of the web pages that may use the management API, such as https://ops.example.com. With *, any page may, even on a loopback port and with a login that the browser remembers."`
	CORSMaxAge     Duration `name:"cors-max-age" env:"WARREN_CORS_MAX_AGE" default:"30m" group:"Clients" help:"How long a browser may remember that --cors-origins allows a request."`
}

var headerName = regexp.MustCompile(`^[\w-]+$`)

func cutHeader(item string) (name, value string) {
	name, value, _ = strings.Cut(item, ":")
	return strings.TrimSpace(name), strings.TrimSpace(value)
}

func (s *Serve) checkHTTP(c *check) {
	c.duration("cors-max-age", s.CORSMaxAge, 0)
	for _, item := range s.HTTPHeaders {
		if name, value := cutHeader(item); value == "" || !headerName.MatchString(name) {
			c.add("http-headers", `%q must be NAME:VALUE; write a comma in a value as \,`, item)
		}
	}
}

func (s *Serve) httpSettings() server.HTTP {
	headers := http.Header{}
	for _, item := range s.HTTPHeaders {
		headers.Add(cutHeader(item))
	}
	return server.HTTP{PathPrefix: s.HTTPPathPrefix, Headers: headers, CORSOrigins: s.CORSOrigins, CORSMaxAge: s.CORSMaxAge.Duration}
}
