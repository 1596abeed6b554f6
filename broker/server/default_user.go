package server

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// defaultUserInterval is how often a node without the default user's password looks for a stored one.
const defaultUserInterval = 100 * time.Millisecond

// lacksDefaultPassword returns the refusal of a renamed default user without a password, or nil if the
// settings do not have that.
func (c *Config) lacksDefaultPassword() error {
	b := &c.Broker
	if settings := (auth.Settings{DefaultUser: b.DefaultUser, DefaultPassword: b.DefaultPassword}); !settings.LacksDefaultPassword() {
		return nil
	}
	return &exitError{exitSettings, fmt.Errorf("--default-user: the user %q needs a password, and this node knows "+
		"of no stored one; add --default-password-file admin.password with the cluster's password, or with a "+
		"new one from: (umask 077; head -c 24 /dev/urandom | base64 >admin.password)", b.DefaultUser)}
}

// checkDefaultUser refuses a renamed default user without a password, unless the data directory may
// hold one.
func (c *Config) checkDefaultUser(files vfs.FS) error {
	refusal := c.lacksDefaultPassword()
	if refusal == nil {
		return nil
	}
	stored, err := cluster.ReadStored(files, c.Cluster.DataDir)
	if err != nil || stored.FeatureLevel() >= fsm.LevelDefaultLogin { // opening the directory explains an error
		return nil
	}
	return refusal
}

// watchDefaultUser completes checkDefaultUser once the state is current, and stops the node if the
// cluster has no password either. The node has no default user meanwhile.
func (s *Server) watchDefaultUser(ctx context.Context) {
	refusal := s.config.lacksDefaultPassword()
	for refusal != nil {
		current := s.caughtUp(ctx) == nil
		if stored := s.machine.DefaultLogins().Current(); stored.Name == s.config.Broker.DefaultUser {
			return
		} else if current && stored.Name != "" {
			s.log.Warn("ignoring --default-user, because another name needs a password", "stored_name", stored.Name)
			return
		} else if current {
			s.stateFailed(refusal)
			return
		}
		select {
		case <-time.After(defaultUserInterval):
		case <-ctx.Done():
			return
		}
	}
}
