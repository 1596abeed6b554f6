package cli

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

func TestRabbitMQServerCreatesItsUserInTheDataOfServe(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "loopback_users.guest = false")
	ports, err := loopback.Addresses(4)
	proctest.Must(t, err)
	serve := s.server()
	serve.Args = []string{"warren", "serve", "--data-dir=MNESIA_BASE/warren", "--default-user=admin", "--default-password=secret",
		"--amqp-addr=none", "--http-addr", ports[0], "--native-addr", ports[1], "--raft-addr", ports[2], "--gossip-addr", ports[3]}
	proctest.Must(t, serve.Start())
	api, err := adminapi.New(adminapi.Config{URLs: []string{"http://" + ports[0]}, User: "admin", Password: "secret", RetryFor: time.Minute})
	proctest.Must(t, err)
	proctest.Must(t, api.Do(t.Context(), http.MethodPut, adminapi.Path("queues", "/", "jobs"), []byte(`{"durable":true}`), nil))
	proctest.Must(t, serve.Process.Signal(syscall.SIGTERM))
	proctest.Must(t, serve.Wait())

	for _, password := range []string{"secret", "too late"} {
		stop := s.start("RABBITMQ_DEFAULT_USER=admin", "RABBITMQ_DEFAULT_PASS="+password)
		s.ctl("list_users", 0, "admin\t[administrator]\n")
		s.ctl("authenticate_user admin secret", 0, "Success\n")
		s.ctl("authenticate_user guest guest", 65, "failed")
		s.ctl("list_permissions", 0, "admin\t.*\t.*\t.*\n")
		s.ctl("list_queues", 0, "jobs\t0\n")
		stop()
	}
}
