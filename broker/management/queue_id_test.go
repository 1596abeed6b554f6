package management_test

import (
	"fmt"
	"net/http"
	"testing"
)

func TestIfIDSparesALaterQueueOfTheSameName(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const path = "/api/queues/%2F/q"
		ch := o.amqp("/").Channel(1)
		declare := func() (condition string) {
			o.backlog(ch, "q", 1, nil)
			return fmt.Sprintf("?if-id=%.0f", o.get("queues/%2F/q").number("id"))
		}
		earlier := declare()
		o.api.Must(http.MethodDelete, path, "")
		current := declare()
		requests := []struct{ method, path string }{{http.MethodPut, path + "/pause"}, {http.MethodPut, path + "/resume"},
			{http.MethodDelete, path + "/contents"}, {http.MethodDelete, path}}
		for _, r := range requests {
			o.api.Expect(r.method, r.path+earlier, "", 400, "declared again")
			o.api.Expect(r.method, r.path+"?if-id=", "", 400, "if-id must be")
			o.api.Expect(r.method, r.path+current+"&if-id=1", "", 400, "if-id must be")
			o.get("queues/%2F/q").expect(`state="running" messages=1`)
		}
		for _, r := range requests {
			o.api.Expect(r.method, r.path+current, "", 204, "")
		}
		ch.ExpectGone("q")
	})
}
