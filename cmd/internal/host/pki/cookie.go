package pki

import "github.com/warrenmq/warren/cluster"

// FromCookie derives the credentials between nodes from their Erlang cookie, the only secret that
// RabbitMQ's set-ups give to all nodes. Clusters with different domains get different credentials.
func FromCookie(cookie, domain string) (cluster.TLS, error) {
	return cluster.TLSFromSecret("Erlang cookie", cookie, domain)
}
