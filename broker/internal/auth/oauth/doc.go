// Package oauth verifies OAuth 2 access tokens in JWT form and evaluates their scopes, which have
// RabbitMQ's format.
//
// A Verifier contacts the issuer only while it verifies a token, so a node starts while the issuer
// is down. It keeps no goroutine or connection between calls and needs no closing.
package oauth
