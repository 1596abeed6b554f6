package server

import "context"

// Ready returns nil when the node can serve clients and counts towards the majority, as
// /healthz/ready reports it. Otherwise the error says what the node is waiting for.
func (s *Server) Ready(ctx context.Context) error { return s.ready(ctx) }
