//go:build rabbitmq

package rabbitmq

import (
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
)

// tlsListener is an AMQP port of RabbitMQ that requires a client certificate.
type tlsListener struct {
	address   string
	authority *pki.Authority
}

const certifiedHost = "rabbit.example"

func newTLSListener(t *testing.T) tlsListener {
	addresses, err := loopback.Addresses(1)
	must(t, err)
	authority, err := pki.Init(t.TempDir(), []pki.Node{{Name: "rabbit", Hosts: []string{certifiedHost}}}, pki.Options{})
	must(t, err)
	must(t, authority.IssueClient("guest"))
	return tlsListener{addresses[0], authority}
}

func (l tlsListener) settings() []string {
	dir := l.authority.NodeDir("rabbit")
	return []string{"listeners.ssl.1 = " + l.address, "ssl_options.cacertfile = " + l.authority.CAFile(),
		"ssl_options.certfile = " + filepath.Join(dir, "cert.pem"), "ssl_options.keyfile = " + filepath.Join(dir, "key.pem"),
		"ssl_options.verify = verify_peer", "ssl_options.fail_if_no_peer_cert = true"}
}

func (l tlsListener) url() string {
	dir := l.authority.ClientDir("guest")
	return "amqps://" + l.address + "?" + url.Values{"cacertfile": {l.authority.CAFile()}, "depth": {"0"},
		"certfile": {filepath.Join(dir, "cert.pem")}, "keyfile": {filepath.Join(dir, "key.pem")},
		"server_name_indication": {certifiedHost}}.Encode()
}

// testPolicies migrates, over the listener, queues whose policy RabbitMQ does not list or passes over.
func (l tlsListener) testPolicies(t *testing.T, rabbit *broker) {
	const vhost = "policies"
	rabbit.put(t, `{}`, "vhosts", vhost)
	rabbit.put(t, `{"pattern": "^capped", "apply-to": "queues", "definition": {"message-ttl": 86400000}}`,
		"operator-policies", vhost, "day")
	rabbit.put(t, `{"pattern": "^lazy", "apply-to": "queues", "definition": {"queue-mode": "lazy", "message-ttl": 500}}`,
		"policies", vhost, "lazy")
	rabbit.put(t, `{"pattern": "^log", "apply-to": "queues", "definition": {"max-length-bytes": 10000, "overflow": "reject-publish"}}`,
		"policies", vhost, "small")
	ch := rabbit.channel(t, "guest", "guest", vhost)
	for name, kind := range map[string]string{"capped": "classic", "lazy": "quorum", "log": "stream"} {
		_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind})
		must(t, err)
		fillWith(t, ch, name, 0, 100, 1000)
	}
	w := startWarren(t, 1)
	output := w.run(t, 1, "migrate", "--from", "http://guest:guest@"+rabbit.http, "--from-amqp", l.url(),
		"--only-vhost", vhost, "--yes")
	wantText(t, output, `queue "lazy" in vhost "policies" (at the source: no policy; in Warren: policy "lazy")`,
		`100 in queue "lazy"`)
	if strings.Contains(output, "delivery limit of 20") == rabbit.isRabbitMQ3(t) {
		t.Errorf("only RabbitMQ 4 has a default delivery limit:\n%s", output)
	}
	if n := w.length(t, vhost, "capped"); n != 100 || strings.Contains(output, `"capped" in vhost "policies" (at`) {
		t.Errorf("%d messages of the queue with an operator policy were moved:\n%s", n, output)
	}
	if w.status(t).FeatureLevel < 8 {
		wantText(t, output, `in Warren: policy "small"`, `100 in queue "log"`)
	} else if n := w.length(t, vhost, "log"); n != 100 || strings.Contains(output, `policy "small")`) {
		t.Errorf("the stream has %d messages:\n%s", n, output)
	}
}
