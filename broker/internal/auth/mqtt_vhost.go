package auth

import (
	"cmp"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/parameter"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/fsm"
)

// SelectMQTTVhost returns the vhost of an MQTT login, or "" for another protocol, and completes login.
// name is the user name as sent, and certificate holds the names of the client's certificate. As in
// RabbitMQ, the mappings precede a name like VHOST:USER only for a client with a certificate.
func SelectMQTTVhost(machine *fsm.Machine, login *Login, name string, certificate []string, defaultVhost string) string {
	if !protocols.Named(login.Protocol).IsMQTT() {
		return ""
	}
	lookup := func(mapping string, keys ...string) string {
		value, _ := machine.Parameter(0, "", mapping)
		return parameter.MappedVhost(value, keys)
	}
	_, port, _ := net.SplitHostPort(login.Local)
	mapped := cmp.Or(lookup(parameter.MQTTCertificateVhosts, certificate...), lookup(parameter.MQTTPortVhosts, port))
	named, user := "", name
	if mapped == "" || len(certificate) == 0 {
		named, user = splitMQTTUser(machine, name)
	}
	if user != "" && login.Method != ByCertificate {
		login.User = user
	}
	vhost := cmp.Or(named, mapped, defaultVhost, "/")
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
