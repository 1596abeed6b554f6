// Package oauth verifies OAuth 2 access tokens in JWT form and evaluates their scopes, which have
// RabbitMQ's format. [Client] obtains such tokens for the users of the console.
//
// A node starts while the issuer is down. [Verifier.Run] keeps the signing keys current, and a login
// fetches them if it needs newer ones. The last keys are saved for a restart during an outage.
package oauth
