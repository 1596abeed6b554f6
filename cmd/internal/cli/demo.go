package cli

import (
	"context"
	"os"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/demo"
)

type demoCommand struct {
	Duration time.Duration `default:"10s" help:"How long to publish."`
	Kills    int           `default:"1" help:"Number of times to kill and restart the leader."`
	Rate     float64       `default:"20000" help:"Messages to publish per second; 0 is unlimited."`
	Keep     bool          `help:"Keep the cluster running until Ctrl-C."`
	Dir      string        `placeholder:"DIR" help:"Keep node data and logs here (default: a temporary directory, removed on success)."`
}

// Run runs the demo. It fails if a confirmed message is lost.
func (d *demoCommand) Run(ctx context.Context, std Streams) error {
	executable, err := os.Executable()
	if err != nil {
		return err
	}
	return demo.Run(ctx, demo.Options{Executable: executable, Dir: d.Dir, Duration: d.Duration, Kills: d.Kills, Rate: d.Rate, Keep: d.Keep,
		Terminal: isTerminal(std.Err), Out: std.Out, Log: std.Err})
}
