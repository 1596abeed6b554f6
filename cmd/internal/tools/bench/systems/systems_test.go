package systems

import (
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

var long = flag.Bool("long", false, "also test the other brokers that are installed")

// Each broker that Warren is compared with starts, survives losing its leader, keeps a backlog
// across a restart, and leaves no files or processes behind.
func TestPeers(t *testing.T) {
	if !*long {
		t.Skip("only with -long")
	}
	for name, find := range map[string]func() (System, error){"rabbitmq": RabbitMQ, "nats": NATS, "nats-synced": SyncedNATS} {
		t.Run(name, func(t *testing.T) {
			system, err := find()
			if err != nil {
				t.Skip(err)
			}
			t.Setenv("TMPDIR", t.TempDir())
			for _, workload := range []string{"w6", "w7"} {
				c, err := system.Start(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				defer c.Stop()
				w, _ := bench.Named(workload)
				w.Backlog = min(w.Backlog, 1000)
				r, err := bench.Run(t.Context(), bench.Options{Load: w.Load, Duration: 2 * time.Second, Timeout: time.Minute, Protocol: c.Protocol,
					Cluster: c, Servers: c.Processes()})
				if err != nil || r.Confirmed == 0 || r.Lost > 0 {
					t.Errorf("%s: %+v, %v", workload, r, err)
				}
				c.Stop()
				if _, err := os.Stat(c.dir); !errors.Is(err, os.ErrNotExist) || len(c.Processes()) > 0 {
					t.Errorf("%s: left behind: %v, %v", workload, c.Processes(), err)
				}
			}
		})
	}
}
