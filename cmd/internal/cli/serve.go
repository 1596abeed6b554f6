package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/systemd"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/conditions"
)

type serve struct {
	config.Serve
}

// Run runs a node until it receives a signal or fails.
func (s *serve) Run(ctx context.Context, std Streams, socket systemd.Socket) error {
	log, err := s.check(std)
	if err != nil {
		return err
	}
	return logStop(ctx, log, func(ctx context.Context) error { return s.runNode(ctx, std, socket, log) })
}

// logStop calls run, and logs why ctx ended and that run then succeeded.
func logStop(ctx context.Context, log *slog.Logger, run func(context.Context) error) error {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(ctx, func() {
		log.Info("stopping the node", "reason", context.Cause(ctx))
		stop()
	})()
	if err := run(running); err != nil {
		return err
	}
	log.Info("node stopped")
	return nil
}

func (s *serve) runNode(ctx context.Context, std Streams, socket systemd.Socket, log *slog.Logger) error {
	state := &serveState{expect: s.BootstrapExpect.N}
	stop := state.notify(ctx, socket, s.CloseWithin.Duration, log)
	defer stop()
	if !awaitListenName(ctx, s.GossipAddr, log, net.DefaultResolver.LookupHost) {
		return nil
	}
	state.opening.Store(true)
	node, err := s.open(std, log, func(*server.Config) {})
	if err != nil {
		return err
	}
	state.node.Store(node)
	return run(ctx, node)
}

func parseServe(flags []string) (*serve, error) {
	s := new(serve)
	parser, err := kong.New(s, kong.NoDefaultHelp())
	if err == nil {
		_, err = parser.Parse(flags)
	}
	return s, err
}

// checkServe validates serve flags without starting a node.
func checkServe(flags []string) error {
	s, err := parseServe(flags)
	if err != nil {
		return err
	}
	if problems := s.Problems(); len(problems) > 0 {
		return errors.New(strings.Join(problems, "; "))
	}
	return nil
}

func run(ctx context.Context, node *server.Server) error {
	if err := node.Run(ctx); err != nil {
		return exitError{server.ExitCode(err), err}
	}
	return nil
}

// check validates the settings and returns the node's logger.
func (s *serve) check(std Streams) (*slog.Logger, error) {
	log := s.Logger(std.Err)
	for _, warning := range s.Warnings() {
		log.Warn("ignored configuration", "detail", warning)
	}
	return log, invalidSettings(s.Problems())
}

// invalidSettings returns an error that lists the problems, or nil if there are none.
func invalidSettings(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return exitError{exitConfig, errors.New("invalid settings:\n  " + strings.Join(problems, "\n  "))}
}

// open creates the node. change may adjust the configuration first.
func (s *serve) open(std Streams, log *slog.Logger, change func(*server.Config)) (*server.Server, error) {
	s.LimitMemory()
	if err := config.RelaxTimers(); err != nil {
		log.Warn("cannot set timer slack; CPU use will be higher", "error", err)
	}
	if err := s.EnableHugePages(); err != nil {
		log.Warn("cannot enable huge pages; continuing without them", "error", err)
	}
	config := s.Config(log, server.Version())
	change(&config)
	node, err := server.New(config)
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "listen" {
		err = cmp.Or(s.BindProblem(), err)
	}
	if err != nil {
		return nil, startFailure(err)
	}
	optional := ""
	for _, port := range []struct{ name, address string }{
		{"amqps", node.AMQPSAddr()}, {"mqtt", node.MQTTAddr()}, {"mqtts", node.MQTTSAddr()},
		{"stomp", node.STOMPAddr()}, {"stomps", node.STOMPSAddr()}, {"stream", node.StreamAddr()}, {"streams", node.StreamsAddr()}} {
		if port.address != "" {
			optional += "; " + port.name + " " + port.address
		}
	}
	line := fmt.Sprintf("warren %s listens: native %s, amqp %s, http %s, raft %s, gossip %s; data in %s%s", server.Version(),
		node.NativeAddr(), cmp.Or(node.AMQPAddr(), "none"), cmp.Or(node.HTTPAddr(), "none"),
		cmp.Or(node.NodePorts().Raft, "none"), cmp.Or(node.NodePorts().Gossip, "none"), s.DataDir, optional)
	if s.LogFormat == "json" { // at every log level, since scripts wait for this line
		slog.New(slog.NewJSONHandler(std.Out, nil)).Info(line)
	} else {
		fmt.Fprintln(std.Out, line)
	}
	fmt.Fprint(std.Out, s.Hints(node.NativeAddr(), node.AMQPAddr(), node.AMQPSAddr(), node.HTTPAddr()))
	return node, nil
}

func startFailure(err error) error {
	if advice := config.PermissionAdvice(err.Error()); advice != "" {
		err = fmt.Errorf("%w; %s", err, advice)
	}
	return exitError{server.ExitCode(err), err}
}

// faultyServe is the hidden command that chaos starts. It runs a node whose disk and clock faults
// are controlled by a file, and which transfers leadership on request.
type faultyServe struct {
	serve
	Conditions string `required:"" help:"File that describes the disk and clock faults to inject."`
}

// Run runs a node like serve, with fault injection enabled.
func (s *faultyServe) Run(ctx context.Context, std Streams) error {
	log, err := s.check(std)
	if err != nil {
		return err
	}
	node, err := s.open(std, log, conditions.File(s.Conditions).Apply)
	if err != nil {
		return err
	}
	listening, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { conditions.TransferOnSignal(listening, node) })
	defer work.Wait()
	defer stop()
	return run(ctx, node)
}
