package cli

import (
	"context"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/stopguard"
	"github.com/warrenmq/warren/protocol/native"
)

type clusterPrepareStop struct {
	HTTP         string        `name:"http" env:"WARREN_HTTP_ADDR" default:"127.0.0.1:15672" placeholder:"HOST:PORT" help:"HTTP address of the node on this host. The default follows WARREN_BIND."`
	Delay        time.Duration `default:"5s" help:"Least time to wait. The commands of nodes that are stopped together see each other meanwhile."`
	MaxWait      time.Duration `default:"10m" help:"How long to wait for the other nodes after --delay, before the command fails."`
	Port         uint16        `default:"5691" help:"Port on which this command announces the stop to other hosts if the nodes cannot, as during an upgrade."`
	User         string        `env:"WARREN_USER" help:"User to log in as, if the cluster's status needs a login."`
	PasswordFile string        `env:"WARREN_PASSWORD_FILE" placeholder:"FILE" help:"File with that user's password. The default is the value of WARREN_PASSWORD."`
	connectTLS
}

// Run waits until the node may stop. It reads the status without a login if it can, because a new
// password may be the reason for the restart.
func (p *clusterPrepareStop) Run(ctx context.Context, command *kong.Context, std Streams) (err error) {
	if !config.IsGiven(command, "http") {
		p.HTTP = config.OnBoundHost(p.HTTP)
	}
	if p.Delay < 0 || p.MaxWait < 0 {
		return usageErrorf("--delay and --max-wait must not be negative")
	}
	if err := checkHTTPAddress(p.HTTP); err != nil {
		return err
	}
	node := nodeClient{address: dialAddress(p.HTTP), fallback: credentials{user: p.User, password: os.Getenv("WARREN_PASSWORD")}}
	if node.login.tls, err = p.tlsConfig(); err != nil {
		return err
	}
	if p.PasswordFile != "" {
		if node.fallback.password, err = readSecretFile("--password-file", p.PasswordFile); err != nil {
			return err
		}
	}
	return stopguard.Guard{
		Port: stopguard.Port(strconv.Itoa(int(p.Port))),
		Status: func(ctx context.Context) (status native.ClusterStatus, err error) {
			err = node.get(ctx, "/v1/cluster", &status)
			return status, err
		},
		Announce: func(ctx context.Context, state string) error {
			response, err := node.send(ctx, http.MethodPut, stopguard.AnnouncePath(state))
			if err != nil {
				return err
			}
			return response.Body.Close()
		},
		Report: func(reason string) { _ = printLine(std.Err, "waiting: %s", reason) },
		Delay:  p.Delay, MaxWait: p.MaxWait, FailIfRestStop: true,
	}.Wait(ctx)
}
