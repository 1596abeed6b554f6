//go:build rabbitmq

package rabbitmq

import (
	"crypto/tls"
	"io"
	"strings"
	"time"
)

// nodeFiles returns the keys that give a group of TLS options the node's files.
func nodeFiles(prefix string) string {
	return prefix + "certfile = $NODE/cert.pem\n" + prefix + "keyfile = $NODE/key.pem\n" + prefix + "cacertfile = $CA\n"
}

// clientCertificates tells whether each port asks TLS clients for a certificate, and whether it
// serves one that has none.
func (n *siteNode) clientCertificates(ports ...string) (text string) {
	for _, port := range ports {
		mode := "none "
		config := n.tls(false, tls.VersionTLS12) // in which a refusal is part of the handshake
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			mode = "optional "
			return new(tls.Certificate), nil
		}
		c, err := tls.Dial("tcp", local+":"+port, config)
		if err == nil {
			c.Close()
		} else if mode == "optional " {
			mode = "required "
		} else {
			mode = err.Error() + " "
		}
		text += mode
	}
	return text
}

// statusWithoutCertificate returns the status of a request over TLS, as a kubelet or Prometheus sends it.
func (n *siteNode) statusWithoutCertificate(port, path string) string {
	c, err := tls.Dial("tcp", local+":"+port, n.tls(false, 0))
	must(n.t, err)
	defer c.Close()
	must(n.t, c.SetDeadline(time.Now().Add(answerTimeout)))
	_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: rabbit\r\nConnection: close\r\n\r\n") // the read reports a failure
	answer, _ := io.ReadAll(c)
	return strings.Fields(string(answer) + " no closed")[1] + " "
}

// mutualRows begin with the settings of the Cluster Operator's example of mutual TLS.
var mutualRows = []row{
	{"AMQP", "listeners.tcp = none\nlisteners.ssl.default = 5671\n" + nodeFiles("ssl_options.") +
		"ssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true",
		func(n *siteNode) string { return n.clientCertificates("5671") }, "required"},
	{"probe and console", "management.ssl.port = 15671\n" + nodeFiles("management.ssl."), func(n *siteNode) string {
		return n.clientCertificates("15671") + n.statusWithoutCertificate("15671", "/api/health/checks/reached-target-cluster-size") +
			n.statusWithoutCertificate("15671", "/")
	}, "none 200 200"},
	{"metrics", "prometheus.ssl.port = 15691\n" + nodeFiles("prometheus.ssl."), func(n *siteNode) string {
		return n.clientCertificates("15691") + n.statusWithoutCertificate("15691", "/metrics")
	}, "none 200"},
	{"MQTT and STOMP", "mqtt.listeners.ssl.default = 8883\nstomp.listeners.ssl.1 = 61614",
		func(n *siteNode) string { return n.clientCertificates("8883", "61614") }, "required required"},
	{"WebSocket", "web_mqtt.ssl.port = 15676\n" + nodeFiles("web_mqtt.ssl."),
		func(n *siteNode) string { return n.clientCertificates("15676", "15673") }, "none optional"},
}

// optionalForWebSTOMP has options for which rabbitmq.conf has no keys.
const optionalForWebSTOMP = `[{rabbitmq_web_stomp, [{ssl_config, [{port, 15673}, {verify, verify_peer}, {fail_if_no_peer_cert, false},
	{certfile, "$NODE/cert.pem"}, {keyfile, "$NODE/key.pem"}, {cacertfile, "$CA"}]}]}].`

var consoleCertificateRows = []row{
	{"console", "management.ssl.port = 15671\n" + nodeFiles("management.ssl.") + "management.ssl.verify = verify_peer",
		func(n *siteNode) string { return n.clientCertificates("15671") }, "required"},
	{"metrics", "prometheus.ssl.port = 15691\n" + nodeFiles("prometheus.ssl.") +
		"prometheus.ssl.verify = verify_peer\nprometheus.ssl.fail_if_no_peer_cert = false",
		func(n *siteNode) string { return n.clientCertificates("15691") }, "optional"},
	{"messaging", "listeners.ssl.1 = 5671\nmqtt.listeners.ssl.1 = 8883\n" + nodeFiles("ssl_options."),
		func(n *siteNode) string { return n.clientCertificates("5671", "8883") }, "none none"},
}

// withRole tells whether a token with one role can log in over AMQP, and list the users.
func (n *siteNode) withRole(role string) string {
	claims := `"aud":"mq","roles":["` + role + `"]`
	return n.tokenLogin(local, claims) + n.get("http://"+local+":15672/api/users", "Authorization", "Bearer "+n.token(claims)).outcome()
}

var aliasRows = []row{
	{"list of scopes", "auth_backends.1 = internal\nauth_backends.2 = oauth2\nauth_oauth2.resource_server_id = mq\n" +
		"auth_oauth2.signing_keys.one = $ETC/issuer.pem\nauth_oauth2.additional_scopes_key = roles",
		func(n *siteNode) string { return n.withRole("admin") + n.withRole("admin.4") }, "ok ok refused refused"},
	{"names with punctuation", "", func(n *siteNode) string {
		return n.withRole("api://mq/Read.All") + n.withRole("CN=dev,O=x")
	}, "ok refused ok refused"},
	{"no default user for STOMP", "", func(n *siteNode) string { return n.stomp("61613") }, "ERROR"},
	{"repeated name", "", func(n *siteNode) string { return n.withRole("twice") }, "refused refused"},
}
