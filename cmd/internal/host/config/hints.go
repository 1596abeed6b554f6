package config

import (
	"cmp"
	"fmt"
	"net"
)

// Hints returns lines that tell a person how to reach a node with the given listen addresses. amqps
// is "" without TLS. They hold no password but the default one. A JSON log gets none.
func (s *Serve) Hints(native, amqp, amqps, http string) string {
	if s.LogFormat == "json" {
		return ""
	}
	amqp, secure := cmp.Or(s.AdvertiseAMQP, amqp), ""
	if host, port, err := net.SplitHostPort(amqps); err == nil {
		if s.AMQPSAddr == "" || isWildcard(host) {
			host, _, _ = net.SplitHostPort(amqp)
		}
		amqp, secure = net.JoinHostPort(host, port), "s"
	}
	password := "the configured password"
	if cmp.Or(s.filePassword, s.DefaultPassword) == guestPassword {
		password = "the password " + guestPassword
	}
	return fmt.Sprintf("AMQP clients:  amqp%s://%s/\nWeb console:   http%s://%s/\n"+
		"Login:         %q with %s\nCommands:      export WARREN_SERVERS=%s\n",
		secure, amqp, secure, cmp.Or(s.AdvertiseHTTP, http), s.DefaultUser, password, cmp.Or(s.AdvertiseNative, native))
}
