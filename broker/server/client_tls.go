package server

// ClientTLS configures TLS for clients.
type ClientTLS struct{}
