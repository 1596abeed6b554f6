package server

import "github.com/warrenmq/warren/broker"

// OAuth configures logins with OAuth 2 tokens.
type OAuth struct{}

func (OAuth) configure(*broker.Config) error { return nil }
