package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/admin/definitions"
)

// ExitDefinitions is the exit status for definitions that cannot be read or are invalid. It is that
// of other invalid settings.
const ExitDefinitions = exitSettings

// Definitions configures the import of definitions at startup. The zero value imports nothing.
type Definitions struct {
	// Path is a definitions file, or a directory of .json files. New reads it.
	Path string
	// KeepGuest keeps the default user guest with the password guest. Otherwise a new cluster
	// removes that user if the definitions have users and do not name it.
	KeepGuest bool
	// Seed is the text of a definitions file that only a new cluster imports, before Path. Its users
	// replace the default user. They also do so in a used cluster whose default user is still guest
	// with the password guest.
	Seed string
	// SkipUnchanged skips the import of Path at a restart, unless its contents have changed.
	SkipUnchanged bool
	// VhostDefaults is a JSON list of the limits and operator policies of new vhosts, or "". See
	// docs/operate/shared-clusters.md.
	VhostDefaults string
}

// openDefinitions reads the definitions, and has the broker import them before it serves clients.
func (s *Server) openDefinitions() (err error) {
	d := s.config.Definitions
	if d.VhostDefaults != "" {
		defaults, err := definitions.ParseVhostDefaults(d.VhostDefaults)
		if err != nil {
			return &exitError{exitSettings, fmt.Errorf("--vhost-defaults: %w", err)}
		}
		s.config.Broker.Defaults.NewVhost = defaults.Changes
	}
	if d.Path == "" && d.Seed == "" {
		return nil
	}
	if s.loader, err = definitions.NewLoader(d.Path, d.Seed, d.KeepGuest, s.log); err != nil {
		return definitionsFailure(err)
	}
	next := s.config.Broker.Prepare
	s.config.Broker.Prepare = func(ctx context.Context, i *broker.Importer, cold bool) error {
		if err := s.loader.Prepare(ctx, s.machine, i, cold && !d.SkipUnchanged); err != nil || next == nil {
			return err
		}
		return next(ctx, i, cold)
	}
	return nil
}

func definitionsFailure(err error) error {
	return &exitError{ExitDefinitions, fmt.Errorf("--load-definitions: %w", err)}
}

// watchDefinitions does the loader's background work until ctx ends.
func (s *Server) watchDefinitions(ctx context.Context) {
	if s.loader != nil {
		s.loader.Run(ctx, s.broker, s.machine)
	}
}

// definitionsFailed receives an error that must stop the node. It is nil without definitions.
func (s *Server) definitionsFailed() <-chan error {
	if s.loader == nil {
		return nil
	}
	return s.loader.Failed()
}

// definitionsReady returns an error while the cluster's first import is expected.
func (s *Server) definitionsReady() error {
	if s.loader != nil && s.loader.Pending(s.broker, s.machine) {
		return errors.New("the leader has not loaded the definitions yet")
	}
	return nil
}
