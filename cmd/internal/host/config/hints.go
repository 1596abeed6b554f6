package config

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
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
		amqp, secure = net.JoinHostPort(cmp.Or(host, "localhost"), port), "s"
	}
	login := `"guest" with the password guest, unless the cluster was given another`
	if password := cmp.Or(s.filePassword, s.DefaultPassword, guestPassword); password != guestPassword {
		login = fmt.Sprintf("%q with the configured password", cmp.Or(s.DefaultUser, "guest"))
	} else if cmp.Or(s.DefaultUser, "guest") != "guest" {
		login = fmt.Sprintf("%q with its password", s.DefaultUser)
	}
	if host, _, _ := net.SplitHostPort(s.AMQPAddr); strings.HasPrefix(login, `"guest" with the password`) &&
		!isLoopback(host) && !slices.Equal(s.LoopbackUsers, []string{noUsers}) {
		login += "\n               AMQP accepts guest only over loopback; for other clients, set --default-user and --default-password-file"
	}
	text := ""
	if amqp != "" {
		text += fmt.Sprintf("AMQP clients:  amqp%s://%s/\n", secure, amqp)
	}
	if http != "" {
		text += fmt.Sprintf("Web console:   http%s://%s/\n", secure, cmp.Or(s.AdvertiseHTTP, http))
	}
	if s.LoadDefinitions == "" && !s.AuthHTTPOnly { // either can replace the default user
		text += "Login:         " + login + "\n"
	}
	return text + fmt.Sprintf("Commands:      export WARREN_SERVERS=%s\n", cmp.Or(s.AdvertiseNative, native))
}
