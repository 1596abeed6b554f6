package config

import (
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/server"
)

const minHTTPAuthTimeout = 100 * time.Millisecond

// HTTPAuth holds the settings for logins and permissions that a web service decides. Its URLs may
// hold secrets, so no message quotes them.
type HTTPAuth struct {
	AuthHTTPUserURL     string   `name:"auth-http-user-url" env:"WARREN_AUTH_HTTP_USER_URL" placeholder:"URL" group:"HTTP authentication" help:"URL of a web service that checks the passwords of users who are not stored in Warren, as for RabbitMQ's HTTP backend. It needs the URLs for vhosts, resources and topics too, and cannot be combined with LDAP."`
	AuthHTTPVhostURL    string   `name:"auth-http-vhost-url" env:"WARREN_AUTH_HTTP_VHOST_URL" placeholder:"URL" group:"HTTP authentication" help:"URL at which the authentication service decides whether its user may open a virtual host."`
	AuthHTTPResourceURL string   `name:"auth-http-resource-url" env:"WARREN_AUTH_HTTP_RESOURCE_URL" placeholder:"URL" group:"HTTP authentication" help:"URL at which the authentication service decides whether its user may configure, write to or read from a queue or an exchange."`
	AuthHTTPTopicURL    string   `name:"auth-http-topic-url" env:"WARREN_AUTH_HTTP_TOPIC_URL" placeholder:"URL" group:"HTTP authentication" help:"URL at which the authentication service decides whether its user may publish or bind with a routing key on a topic exchange."`
	AuthHTTPMethod      string   `name:"auth-http-method" env:"WARREN_AUTH_HTTP_METHOD" values:"post,get" default:"post" group:"HTTP authentication" help:"How requests to the authentication service carry their fields: post (in the body) or get (in the query, where the service may log passwords)."`
	AuthHTTPTimeout     Duration `name:"auth-http-timeout" env:"WARREN_AUTH_HTTP_TIMEOUT" default:"5s" placeholder:"DURATION" group:"HTTP authentication" help:"Time that the authentication service gets for one answer. Whatever the value, a login ends after 8s."`
	AuthHTTPCacheTime   Duration `name:"auth-http-cache-time" env:"WARREN_AUTH_HTTP_CACHE_TIME" default:"1m" placeholder:"DURATION" group:"HTTP authentication" help:"How long a node remembers what the authentication service has allowed. With 0, it asks about every login, and remembers permissions for 5s."`
	AuthHTTPCA          string   `name:"auth-http-ca" env:"WARREN_AUTH_HTTP_CA" placeholder:"FILE" group:"HTTP authentication" help:"PEM file with the CA certificates that verify the authentication service. The default is the system's certificates."`
	AuthHTTPCert        string   `name:"auth-http-cert" env:"WARREN_AUTH_HTTP_CERT" placeholder:"FILE" group:"HTTP authentication" help:"PEM file with the client certificate that the node presents to the authentication service."`
	AuthHTTPKey         string   `name:"auth-http-key" env:"WARREN_AUTH_HTTP_KEY" placeholder:"FILE" group:"HTTP authentication" help:"PEM file with the unencrypted private key for --auth-http-cert."`
	AuthHTTPAllowPlain  bool     `name:"auth-http-allow-plain" env:"WARREN_AUTH_HTTP_ALLOW_PLAIN" group:"HTTP authentication" help:"Accept http:// URLs for an authentication service on another host, which then gets passwords unencrypted."`
	AuthHTTPOnly        bool     `name:"auth-http-only" env:"WARREN_AUTH_HTTP_ONLY" group:"HTTP authentication" help:"Send every password login to the authentication service, including those of stored users and the default user. To administer the cluster, log in as a user to whom the service gives the tag administrator, or set --anonymous loopback."`
}

// httpAuthSettings returns the settings without surrounding white space.
func (h *HTTPAuth) httpAuthSettings() server.HTTPAuth {
	trim := strings.TrimSpace
	settings := server.HTTPAuth{
		UserURL: trim(h.AuthHTTPUserURL), VhostURL: trim(h.AuthHTTPVhostURL),
		ResourceURL: trim(h.AuthHTTPResourceURL), TopicURL: trim(h.AuthHTTPTopicURL), Get: h.AuthHTTPMethod == "get",
		CAFile: h.AuthHTTPCA, CertFile: h.AuthHTTPCert, KeyFile: h.AuthHTTPKey,
		AllowPlain: h.AuthHTTPAllowPlain, Only: h.AuthHTTPOnly,
	}
	if settings.Enabled() {
		settings.Timeout, settings.CacheTime = h.AuthHTTPTimeout.Duration, h.AuthHTTPCacheTime.Duration
	}
	return settings
}

func (s *Serve) checkHTTPAuth(c *check) {
	c.oneOf("auth-http-method", s.AuthHTTPMethod, "post", "get")
	c.duration("auth-http-timeout", s.AuthHTTPTimeout, minHTTPAuthTimeout)
	c.duration("auth-http-cache-time", s.AuthHTTPCacheTime, 0)
	for _, file := range [][2]string{{"ca", s.AuthHTTPCA}, {"cert", s.AuthHTTPCert}, {"key", s.AuthHTTPKey}} {
		if isFileContents(file[1]) {
			c.add("auth-http-"+file[0], "give the name of a file, not its contents")
		}
	}
	settings := s.httpAuthSettings()
	if settings == (server.HTTPAuth{}) {
		return
	}
	for _, err := range settings.Problems() {
		c.problems = append(c.problems, err.Error())
	}
	if settings.Enabled() && s.ldapSettings().Enabled() {
		c.add("auth-http-user-url", "cannot be combined with --ldap-servers; remove the settings of one of them")
	}
}
