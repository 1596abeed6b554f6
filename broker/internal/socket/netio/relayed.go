package netio

import "context"

type relayKey struct{}

// WithRelay returns a context that names the node that received a request from its client.
func WithRelay(ctx context.Context, nodeID string) context.Context {
	return context.WithValue(ctx, relayKey{}, nodeID)
}

// RelayFrom returns the node ID that WithRelay stored, or "" if the request was not relayed.
func RelayFrom(ctx context.Context) string {
	nodeID, _ := ctx.Value(relayKey{}).(string)
	return nodeID
}
