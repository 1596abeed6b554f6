package migrate

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

func TestImportAfterALostResponseUndoesNoDeletion(t *testing.T) {
	from, to, o := startPair(t)
	target, err := url.Parse(to.HTTPURL())
	must(t, err)
	var lose atomic.Value // the path whose next response is lost
	transport := new(http.Transport)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: transport,
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) },
		ModifyResponse: func(r *http.Response) error {
			if lose.CompareAndSwap(r.Request.Method+" "+r.Request.URL.Path, "") {
				r.StatusCode = http.StatusBadGateway
			}
			return nil
		}})
	defer transport.CloseIdleConnections()
	defer proxy.Close()
	o.Warren, err = adminapi.New(adminapi.Config{URLs: []string{proxy.URL}, User: "guest", Password: "guest"})
	must(t, err)
	copier := prepare(t, o).copier
	update := func(losing string) (r remarks) {
		t.Helper()
		lose.Store(losing)
		if err := copier.update(t.Context(), nil, &r); losing == "" {
			must(t, err)
		} else if !adminapi.Temporary(err) {
			t.Fatalf("got the error %v after losing the response to %s", err, losing)
		}
		return r
	}

	from.put(userBody("p", ""), "users", "early")
	update("GET /api/whoami") // the import is not sent
	update("")
	if to.get("users", "early") == nil {
		t.Error("an import that was never sent has not been repeated")
	}

	from.put(userBody("p", "administrator"), "users", "unwanted")
	from.put(`{"configure": "", "write": "", "read": ".*"}`, "permissions", "/", "early")
	from.put(`{"pattern": ".*", "definition": {"message-ttl": 1}}`, "policies", "/", "short")
	from.put(`{"type": "fanout", "durable": true}`, "exchanges", "/", "needed")
	update("POST /api/definitions")
	deleted := [][]string{{"users", "unwanted"}, {"permissions", "/", "early"}, {"policies", "/", "short"}}
	for _, path := range append(deleted, []string{"exchanges", "/", "needed"}) {
		must(t, to.api.Do(t.Context(), http.MethodDelete, adminapi.Path(path...), nil, nil))
	}
	r := update("")
	update("")
	for _, path := range deleted {
		wantFinding(t, r.skipped.list, "outcome", path[len(path)-1])
		if to.get(path...) != nil {
			t.Errorf("%q was deleted in Warren and has been copied again", path)
		}
	}
	if to.get("exchanges", "/", "needed") == nil {
		t.Error("the exchange has not been copied again")
	}
}
