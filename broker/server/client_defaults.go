package server

import (
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
)

// ClientDefaults are the login and the vhost of a protocol's clients that name none. The login is
// checked like any other. Empty fields select "guest", "guest" and "/".
type ClientDefaults struct {
	User, Password, Vhost string
}

// frontendOptions configures a protocol. certificateKind names its logins by certificate, as
// broker.Config.RefusedLogins does.
func (c *Config) frontendOptions(b *broker.Broker, h *holder.Holder, d ClientDefaults, certificateKind string) frontend.Options {
	return frontend.Options{Broker: b, Holder: h, Logger: c.Logger, HandshakeTimeout: c.AMQP.HandshakeTimeout,
		DefaultUser: d.User, DefaultPassword: d.Password, DefaultVhost: d.Vhost,
		DefaultIgnoresCertificate: d.User != "" && slices.Contains(c.Broker.RefusedLogins, certificateKind)}
}
