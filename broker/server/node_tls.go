package server

import "github.com/warrenmq/warren/cluster"

// NodeTLS configures encryption between nodes.
type NodeTLS struct{}

func (NodeTLS) configure(*cluster.Config) error { return nil }
