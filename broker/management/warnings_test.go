package management_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/management"
)

func TestAcceptedRequestsWarnOfWhatHasNoEffect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, c := range []struct{ method, path, body, want string }{
			{"PUT", "users/a", `{"tags":"adminstrator"}`, "did you mean administrator"},
			{"PUT", "users/b", `{"tags":"management,billing"}`, ""},
			{"POST", "users/bulk-delete", `{"users":["b","nosuch"]}`, "nosuch"},
			{"PUT", "queues/%2F/a", `{"durable":true,"arguments":{"x-mesage-ttl":1}}`, "write x-message-ttl"},
			{"PUT", "queues/%2F/b", `{"durable":true,"arguments":{"x-dead-letter-exchange":"é\u001b"}}`, "does not exist"},
			{"PUT", "queues/%2F/c", `{"durable":true,"argumnets":{"x-max-length":1}}`, "write arguments"},
			{"PUT", "queues/%2F/d", `{"durable":true,"node":"n","arguments":{"x-dead-letter-exchange":"amq.topic"}}`, ""},
			{"PUT", "exchanges/%2F/x", `{"arguments":{"alternate-exchange":"nosuch"}}`, "does not exist"},
			{"POST", "bindings/%2F/e/amq.headers/q/a", `{"arguments":{"x-macth":"any"}}`, "write x-match"},
			{"PUT", "policies/%2F/p", `{"pattern":"z","definition":{"dead-letter-exchange":"nosuch"}}`, "does not exist"},
			{"PUT", "policies/%2F/p", `{"pattern":"z","definition":{"ha-mode":"all"}}`, "ha-mode has no effect"},
			{"PUT", "vhost-limits/%2F/max-queues", `{"value":9}`, ""},
			{"DELETE", "vhost-limits/%2F/max-queues", "", ""},
			{"DELETE", "vhost-limits/%2F/max-queues", "", "nothing changed"},
			{"DELETE", "user-limits/a/max-channels", "", "nothing changed"},
		} {
			got := w.relayed.As(webtest.Root).Must(c.method, "/api/"+c.path, c.body).Header.Get("Warning")
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("%s %s: got the header Warning %q, want %q", c.method, c.path, got, c.want)
			}
		}
		w.root.Expect("GET", "/api/users/a", "", 200, "did you mean administrator")
	})
}

// brokenResponse is the response to a client that has disconnected or does not read.
type brokenResponse struct {
	http.ResponseWriter
	writeErr, flushErr error
}

func (b brokenResponse) Write(p []byte) (int, error) { return len(p), b.writeErr }
func (b brokenResponse) FlushError() error           { return b.flushErr }

func TestGetRemovesOnlyMessagesThatWereSent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
		w.publish("/", "q")
		api := management.New(management.Config{Broker: w.leader.Broker()})
		for _, mode := range []string{"ack_requeue_false", "reject_requeue_false"} {
			for _, response := range []brokenResponse{{writeErr: os.ErrDeadlineExceeded}, {flushErr: os.ErrClosed}} {
				r := httptest.NewRequest("POST", "/api/queues/%2F/q/get", strings.NewReader(fmt.Sprintf(`{"ackmode":%q}`, mode)))
				r.SetBasicAuth(webtest.Root, webtest.Password)
				response.ResponseWriter = httptest.NewRecorder()
				api.ServeHTTP(response, r)
				advance(time.Second)
				if n := w.leader.Machine().Totals().Messages; n != 1 {
					t.Fatalf("%s with %+v: %d messages are left, want 1", mode, response, n)
				}
			}
		}
		w.relayed.As(webtest.Root).Expect("POST", "/api/queues/%2F/q/get", `{"ackmode":"ack_requeue_false"}`, 200, `"body"`)
		if n := w.leader.Machine().Totals().Messages; n != 0 {
			t.Errorf("%d messages are left after a complete response, want 0", n)
		}
	})
}
