package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/chaos/conditions"
	"github.com/warrenmq/warren/cmd/internal/config"
)

type serve struct {
	config.Serve
}

// Run runs a node until a signal or a failure ends it.
func (s *serve) Run(ctx context.Context, std Streams) error {
	node, err := s.open(std, func(*server.Config) {})
	if err != nil {
		return err
	}
	return run(ctx, node)
}

// checkServe says what is wrong with flags for a node that is to be started.
func checkServe(flags []string) error {
	var s serve
	parser, err := kong.New(&s, kong.NoDefaultHelp())
	if err != nil {
		return err
	}
	if _, err := parser.Parse(flags); err != nil {
		return err
	}
	if problems := s.Problems(); len(problems) > 0 {
		return errors.New(strings.Join(problems, "; "))
	}
	return nil
}

func run(ctx context.Context, node *server.Server) error {
	if err := node.Run(ctx); err != nil {
		return coded{server.ExitCode(err), err}
	}
	return nil
}

// open starts the node that the settings, and then change, describe.
func (s *serve) open(std Streams, change func(*server.Config)) (*server.Server, error) {
	log := s.Logger(std.Err)
	for _, warning := range s.Warnings() {
		log.Warn("ignored configuration", "detail", warning)
	}
	if problems := s.Problems(); len(problems) > 0 {
		return nil, coded{exitConfig, errors.New("these settings are wrong:\n  " + strings.Join(problems, "\n  "))}
	}
	s.LimitMemory()
	if err := config.RelaxTimers(); err != nil {
		log.Warn("going on with exact timers, which take more processor time", "error", err)
	}
	if err := s.AskForHugePages(); err != nil {
		log.Warn("going on without huge pages", "error", err)
	}
	config := s.Config(log, versionText())
	change(&config)
	node, err := server.New(config)
	if err != nil {
		return nil, coded{server.ExitCode(err), err}
	}
	fmt.Fprintf(std.Out, "warren %s listens: native %s, amqp %s, http %s, raft %s, gossip %s; data in %s\n", versionText(),
		node.NativeAddr(), node.AMQPAddr(), node.HTTPAddr(), s.RaftAddr, s.GossipAddr, s.DataDir)
	return node, nil
}

// serveBadly is what chaos starts: a node whose disk and clock behave as a file says, and that hands leadership over when
// it is told to.
type serveBadly struct {
	serve
	Conditions string `required:"" help:"The file."`
}

// Run is that of serve.
func (s *serveBadly) Run(ctx context.Context, std Streams) error {
	node, err := s.open(std, conditions.File(s.Conditions).Apply)
	if err != nil {
		return err
	}
	listening, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { conditions.HandOver(listening, node) })
	defer work.Wait()
	defer stop()
	return run(ctx, node)
}
