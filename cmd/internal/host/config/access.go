package config

import (
	"cmp"
	"errors"
	"io/fs"
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

// guestPassword is the default user's password until another is given.
const guestPassword = "guest"

// Access holds the settings for logins, and for access without one.
type Access struct {
	DefaultPasswordFile string `env:"WARREN_DEFAULT_PASSWORD_FILE" placeholder:"FILE" group:"Clients" help:"File that holds the default user's password, in place of --default-password. It is read at startup."`
	Anonymous           string `env:"WARREN_ANONYMOUS" values:"any,loopback,none" placeholder:"MODE" group:"Clients" help:"Which hosts get full access without a login: any, loopback or none. It applies to the Go client, the command line and the /v1 routes that make changes. If unset, they need no login on a node's own host while guest has the password guest, and get the rights of that user. With --auth-http-user-url, the default is none."`
	AnonymousDefault    string `env:"WARREN_ANONYMOUS_DEFAULT" values:"any,loopback,none" placeholder:"MODE" group:"Clients" help:"Value to use if --anonymous and --auth-http-user-url are unset. A systemd unit sets this to choose a default that the settings file can still override."`
	StatusAccess        string `env:"WARREN_STATUS_ACCESS" values:"open,login,metrics-port" placeholder:"MODE" group:"Clients" help:"Who may read metrics, the status page and the cluster's state: open (anyone), login (users with the monitoring tag) or metrics-port (as login, but anyone may use --metrics-addr). If unset, the node's own host and --metrics-addr need no login, and other hosts need one, for metrics with the monitoring tag. Health checks are always open."`
	EventAccess         string `env:"WARREN_EVENT_ACCESS" values:"monitoring,permitted" default:"monitoring" group:"Clients" help:"Who may bind to amq.rabbitmq.event, whose events concern all vhosts: monitoring (users with the read permission and the monitoring tag) or permitted (the read permission suffices, as in RabbitMQ)."`
	RevokedShovels      string `env:"WARREN_REVOKED_SHOVELS" values:"stop,warn" default:"stop" group:"Clients" help:"What happens to a shovel or a federation link when the stored user who set it is deleted or loses the access that it needs: stop (its messages wait in the source) or warn (it keeps running and is reported). The leader's setting applies."`
	NoLinks             bool   `env:"WARREN_NO_LINKS" group:"Clients" help:"Run no shovels or federation links on this node. Use it for a temporary copy of a data directory, which must not take messages from other brokers."`

	RefuseLogins []string `env:"WARREN_REFUSE_LOGINS" sep:"," placeholder:"KIND" group:"Clients" help:"Comma-separated kinds of login to refuse. password (including tokens) and certificate apply to AMQP, the stream protocol and the native protocol, and anonymous to the mechanism ANONYMOUS of AMQP 1.0 and the stream protocol. For MQTT, use mqtt-password, mqtt-certificate and mqtt-anonymous, and for STOMP the same with the prefix stomp-. guest-password is the password guest over HTTP and the native protocol. Use the same value on every node."`

	filePassword string // the content of DefaultPasswordFile, once checked
}

func (s *Serve) checkAccess(c *check) {
	for _, keyword := range []*string{&s.Anonymous, &s.AnonymousDefault, &s.StatusAccess, &s.EventAccess, &s.RevokedShovels} {
		*keyword = strings.ToLower(strings.TrimSpace(*keyword))
	}
	if s.Anonymous != "" {
		c.oneOf("anonymous", s.Anonymous, "any", "loopback", "none")
	}
	if s.AnonymousDefault != "" {
		c.oneOf("anonymous-default", s.AnonymousDefault, "any", "loopback", "none")
	}
	for i, kind := range s.RefuseLogins {
		if s.RefuseLogins[i] = strings.ToLower(strings.TrimSpace(kind)); kind != "" {
			c.oneOf("refuse-logins", s.RefuseLogins[i], "password", "certificate", "anonymous", "guest-password",
				"mqtt-password", "mqtt-certificate", "mqtt-anonymous", "stomp-password", "stomp-certificate", "stomp-anonymous")
		}
	}
	c.oneOf("status-access", cmp.Or(s.StatusAccess, "open"), "open", "login", "metrics-port")
	c.oneOf("event-access", s.EventAccess, "monitoring", "permitted")
	c.oneOf("revoked-shovels", cmp.Or(s.RevokedShovels, "stop"), "stop", "warn")
	if s.DefaultPasswordFile == "" || s.filePassword != "" { // a pipe can be read only once
		return
	}
	if cmp.Or(s.DefaultPassword, guestPassword) != guestPassword {
		c.add("default-password-file", "cannot be combined with --default-password; remove one of them")
	} else {
		s.filePassword = c.passwordFile("default-password-file", s.DefaultPasswordFile)
	}
}

// passwordFile reads a password. A problem leaves out the path, which may be the password itself.
func (c *check) passwordFile(flag, path string) string { return c.secretFile(flag, path, "password") }

// secretFile is like passwordFile for any kind of secret.
func (c *check) secretFile(flag, path, kind string) string {
	password, err := ReadSecret(path)
	if failed, ok := errors.AsType[*fs.PathError](err); errors.Is(err, fs.ErrPermission) {
		c.add(flag, "cannot read the file: %v", fs.ErrPermission)
	} else if ok {
		c.add(flag, "cannot read the file: %v; give the path of a file that holds the %s", failed.Err, kind)
	} else if err != nil {
		c.add(flag, "%v", err)
	}
	return password
}

func (s *Serve) applyAccess(config *server.Config) {
	config.Broker.Anonymous = cmp.Or(s.Anonymous, s.AnonymousDefault)
	if s.httpAuthSettings().Enabled() { // any other default would bypass the service
		config.Broker.Anonymous = cmp.Or(s.Anonymous, "none")
	}
	config.Broker.RefusedLogins = s.RefuseLogins
	config.Broker.StatusLogin = s.StatusAccess == "login" || s.StatusAccess == "metrics-port"
	config.Broker.StatusOpen = s.StatusAccess == "open"
	config.Broker.EventsWithoutTag = s.EventAccess == "permitted"
	config.Broker.KeepRevokedShovels = s.RevokedShovels == "warn"
	config.NoLinks = s.NoLinks
	if s.filePassword != "" {
		config.Broker.DefaultPassword = s.filePassword
	}
}
