package broker

import (
	"cmp"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/parameter"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// selectMQTTVhost returns the vhost of an MQTT login, or "" for another protocol, and completes login.
// As in RabbitMQ, the mappings precede a name like VHOST:USER only for a client with a certificate.
func selectMQTTVhost(machine *fsm.Machine, r *link.Request, login *auth.Login) string {
	if !protocols.Named(login.Protocol).IsMQTT() {
		return ""
	}
	lookup := func(name string, keys ...string) string {
		value, _ := machine.Parameter(0, "", name)
		return parameter.MappedVhost(value, keys)
	}
	_, port, _ := net.SplitHostPort(login.Local)
	mapped := cmp.Or(lookup(parameter.MQTTCertificateVhosts, r.Certificate...), lookup(parameter.MQTTPortVhosts, port))
	named, user := "", r.Name
	if mapped == "" || len(r.Certificate) == 0 {
		named, user = splitMQTTUser(machine, r.Name)
	}
	if user != "" && login.Method != auth.ByCertificate {
		login.User = user
	}
	vhost := cmp.Or(named, mapped, r.DefaultVhost, "/")
	login.Vhost = vhost[:min(len(vhost), fsm.MaxNameBytes+1)]
	return login.Vhost
}

// splitMQTTUser splits a name like VHOST:USER. Both parts may contain colons, or be missing.
func splitMQTTUser(machine *fsm.Machine, name string) (vhost, user string) {
	if vhost, ok := strings.CutSuffix(name, ":"); ok {
		return vhost, ""
	}
	user = strings.TrimPrefix(name, ":")
	for at := range min(len(name), fsm.MaxNameBytes+1) {
		if name[at] != ':' {
			continue
		}
		if _, found := machine.Vhost(name[:at]); found {
			vhost, user = name[:at], name[at+1:]
		}
	}
	return vhost, user
}
