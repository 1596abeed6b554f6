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

func TestIfEmptyAndUptoKeepMessages(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const path = "/api/queues/%2F/q"
		ch := o.amqp("/").Channel(1)
		o.backlog(ch, "q", 0, nil)
		id := o.get("queues/%2F/q").number("id")
		ch.Fill("q", "held")
		ch.Get("q", false)
		o.api.Expect(http.MethodDelete, path+"?if-empty=true", "", 400, "not empty")

		o.get("queues/%2F/q").expect(fmt.Sprintf(`upto="%.0f.1"`, id))
		ch.Fill("q", "newer")
		upto := fmt.Sprintf("?upto=%.0f.1", id)
		for _, route := range []string{path, path + "/contents"} {
			for _, query := range []string{"?upto=", "?upto=soon", "?upto=0.9", upto + "&upto=1.1"} {
				o.api.Expect(http.MethodDelete, route+query, "", 400, "such as 12.300")
			}
		}
		o.api.Expect(http.MethodDelete, path+upto, "", 400, "arrived after the preview")
		o.api.Expect(http.MethodDelete, path+"/contents"+upto, "", 200, `{"removed":0,"spared":1}`)
		o.get("queues/%2F/q").expect(`messages=2`)
	})
}
