// Package oauthtest runs an OAuth 2 issuer for tests. It serves OpenID Connect discovery and a JWK
// set on a loopback port, signs tokens, rotates keys and simulates outages.
package oauthtest
