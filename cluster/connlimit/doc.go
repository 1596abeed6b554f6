// Package connlimit bounds the number of connections that have not completed their handshake.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// At the limit, the oldest connection is closed to admit the new one. Clients that connect and send
// nothing therefore cannot lock out other clients. The package starts no goroutines.
package connlimit
