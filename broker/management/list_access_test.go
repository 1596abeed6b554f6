package management_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

func TestAPermissionChangeAppliesToTheNextNativePage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("POST", "/api/definitions", topology(0, 3, ""))
		w.root.PutUser("ann", "")
		w.root.Permit("%2F", "ann", "", "", ".*")
		conn, err := client.Dial(t.Context(), []string{w.leader.NativeAddr()},
			client.WithDialer(w.Dialer("192.0.2.4")), client.WithCredentials("ann", webtest.Password))
		w.check(err)
		defer conn.Close(t.Context())
		for page, want := range []int{1, 0} {
			_, rows, err := conn.ListPage(t.Context(), native.ListQueues, "", uint32(page+1), 1)
			w.check(err)
			if len(rows) != want {
				t.Errorf("page %d has %d rows, want %d", page+1, len(rows), want)
			}
			w.root.Permit("%2F", "ann", "", "", "0$")
		}
	})
}
