package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/cli/rabbitadmin"
	"github.com/warrenmq/warren/cmd/internal/cli/rabbitctl"
)

// MainAs is like Main, but behaves as one of RabbitMQ's programs if path has its name.
func MainAs(path string, args []string, std Streams) int {
	switch program := filepath.Base(path); {
	case program == rabbitadmin.Program:
		return rabbitadmin.Main(args, rabbitadmin.Env{Getenv: os.Getenv, Version: server.Version(), In: std.In, Out: std.Out, Err: std.Err})
	case program != rabbitMQServer && !rabbitctl.IsProgram(program):
		return Main(args, std)
	case runtime.GOOS != "linux":
		fmt.Fprintf(std.Err, "warren: %s works only on Linux; use the warren command\n", program)
		return 1
	case program != rabbitMQServer:
		return rabbitctl.Main(program, args, rabbitctl.Env{Variables: os.Environ(), Version: server.Version(),
			In: std.In, Out: std.Out, Err: std.Err})
	}
	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // the node outlives its log reader and its terminal
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal terminates the process immediately
	std.Out = &logWriter{to: std.Out}
	return exitStatus(serveAsRabbitMQ(ctx, args, std), std.Err)
}
