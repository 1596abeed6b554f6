//go:build rabbitmq

package identity

import (
	"fmt"
	"os"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

func TestSameInputsWithRabbitMQ(t *testing.T) {
	t.Parallel()
	secure, err := loopback.Addresses(1)
	must(t, err)
	f := newServerFiles(t)
	settings := []string{"listeners.ssl.1 = " + secure[0], "ssl_options.verify = verify_peer",
		"ssl_options.certfile = " + f.cert, "ssl_options.keyfile = " + f.key, "ssl_options.cacertfile = " + f.cas,
		"ssl_options.password = " + passphrase, "auth_mechanisms.1 = PLAIN", "auth_mechanisms.2 = EXTERNAL",
		"auth_backends.1 = internal", "auth_backends.2.authn = oauth2", "auth_backends.2.authz = internal",
		"auth_backends.3 = oauth2"}
	f.check(t, checkProviders(t, node{amqps: secure[0]}, settings, func(p provider) bool { return p.audiences != nil }))
}

// This needs its own server, since all resource servers inherit verify_aud.
func TestTokensWithoutAudienceWithRabbitMQ(t *testing.T) {
	t.Parallel()
	checkProviders(t, node{}, []string{"auth_backends.1 = internal", "auth_backends.2 = oauth2"},
		func(p provider) bool { return p.audiences == nil })
}

// checkProviders starts RabbitMQ for the selected providers, and checks their tokens.
func checkProviders(t *testing.T, n node, settings []string, selected func(provider) bool) node {
	var issuers []*issuer
	for number, p := range providers {
		if selected(p) {
			i := startIssuer(t, p)
			issuers, settings = append(issuers, i), append(settings, i.rabbitSettings(fmt.Sprint("p", number))...)
		}
	}
	// RabbitMQ fetches the keys during the first login, which can exceed its 10 s on a busy machine.
	settings = append(settings, "handshake_timeout = 120000")
	rabbit, err := systems.StartManagedRabbitMQ(t.Context(), os.Getenv("RABBITMQ_SCRIPTS"), settings...)
	must(t, err)
	t.Cleanup(rabbit.Stop)
	n.amqp, n.http, n.isRabbitMQ = rabbit.AMQP, rabbit.HTTP, true
	n.prepare(t)
	for _, i := range issuers {
		i.check(t, n)
	}
	return n
}

// rabbitSettings defines a provider, and a resource server for each audience. A provider without
// audiences gets the root resource server.
func (i *issuer) rabbitSettings(id string) (lines []string) {
	add := func(prefix string, settings ...string) {
		for _, setting := range settings {
			lines = append(lines, "auth_oauth2."+prefix+i.expand(setting))
		}
	}
	provider := "oauth_providers." + id + "."
	if i.audiences == nil {
		provider = ""
		add("", i.rabbit...)
	}
	if i.keys == "" {
		add(provider, "signing_keys.k = KEYFILE")
	} else {
		add(provider, "issuer = ORIGIN"+i.path, "https.cacertfile = "+i.caFile)
	}
	for number, audience := range i.audiences {
		prefix := fmt.Sprintf("resource_servers.%s_%d.", id, number)
		add(prefix, "id = "+audience, "oauth_provider_id = "+id)
		add(prefix, i.rabbit...)
	}
	return lines
}
