// Package adminapi is a small client of the management HTTP API, for Warren and RabbitMQ.
//
// It ignores proxies, never follows a redirect from TLS to plain text, keeps credentials out of its
// errors and limits the size of the responses that it buffers. A Client is safe for concurrent use,
// and keeps no connection or goroutine between requests.
package adminapi
