package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func naming(node string) string { return fmt.Sprintf(`{"node": %q}`, node) }

func TestTransferLeaderThroughAnyNode(t *testing.T) {
	inWorld(t, "none", false, func(t *testing.T, w *world) {
		for round := range 4 {
			leader, followers := w.Roles()
			via, want, body := followers[round%2], followers[0].ID, "\uFEFF"+naming(followers[0].ID)
			switch round {
			case 2:
				via, want, body = leader, "", ""
			case 3:
				want, body = leader.ID, naming(leader.ID)
			}
			term := leader.Node().Leadership().Term
			response := w.Client(remote, via).As(webtest.Root).Expect("POST", httpapi.TransferLeaderPath, body, 200, "")
			var got broker.LeaderTransfer
			if err := json.Unmarshal([]byte(response.Body), &got); err != nil {
				t.Fatal(err)
			}
			now, _ := w.Roles()
			if got.Leader != now.ID || got.Previous != leader.ID || want != "" && now.ID != want ||
				(got.Term == term) != (round == 3) {
				t.Errorf("round %d: got %+v after term %d; %s leads, want %q", round, got, term, now.ID, want)
			}
		}
		if n := w.log.Count("audit=leader.transfer user=root"); n != 4 {
			t.Errorf("%d transfers were audited, want 4", n)
		}
		if n := w.log.Count("lost leadership", "requested by an operator at "+remote); n != 3 {
			t.Errorf("%d leaders logged the reason, want 3", n)
		}
	})
}

func TestRefusedTransferKeepsTheLeader(t *testing.T) {
	inWorld(t, "none", false, func(t *testing.T, w *world) {
		before, path := w.leader.Node().Leadership().Term, httpapi.TransferLeaderPath
		for _, body := range []string{`{"id": "n2"}`, `{"node": 2}`, `n2`, `["n2"]`, naming("n2") + "{}", naming(strings.Repeat("n", 2000))} {
			w.root.Expect("POST", path, body, 400, "either no body or")
		}
		w.root.Expect("POST", path+"?node=n2", "", 400, "no query")
		w.Client(remote, w.followers[0]).As(webtest.Root).With("Origin", "http://other.example").
			Expect("POST", path, "", 403, "cross-origin")
		w.root.Expect("POST", path, naming("n9"), 409, "the members are n1, n2, n3")
		w.followers[0].Stop()
		w.root.Expect("POST", path, naming(w.followers[0].ID), 409, "unreachable")
		<-time.After(5 * time.Second)
		w.root.Expect("POST", path, naming(w.followers[0].ID), 409, "is unreachable")
		if l := w.leader.Node().Leadership(); !l.Local || l.Term != before {
			t.Errorf("the leadership of term %d became %+v", before, l)
		}
		w.root.Must("PUT", "/api/vhosts/still-writable", "")
		w.root.Expect("POST", path, "", 200, `"leader": "`+w.followers[1].ID)
	})
}
