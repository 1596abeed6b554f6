package management_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestCursorIsCreatedResetAndDeleted(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const c = streamPath + "/cursors/a%2Fb"
		o.api.Must("PUT", streamPath, streamBody)
		o.appendTo("s", 2)
		advance(4 * time.Second)
		between := time.Now().Add(-time.Second).Format(time.RFC3339)
		o.appendTo("s", 3)
		o.api.Expect("GET", streamPath+"/cursors", "", 200, "[]")
		o.api.Expect("PUT", c, `{"offset":1}`, 201, `"lag":4,"missed":0,"name":"a/b","offset":1`)
		for _, to := range []struct {
			position string
			offset   int
		}{{`"first"`, 0}, {`" Last "`, 4}, {`"next"`, 5}, {`"3"`, 3}, {"1.0", 1}, {"99", 5}, {`"3s"`, 2}, {`"2h"`, 0},
			{`"` + between + `"`, 2}} {
			o.api.Expect("PUT", c, `{"offset":`+to.position+`}`, 200, fmt.Sprintf(`"offset":%d,`, to.offset))
		}
		o.api.Expect("PUT", c, o.api.Must("GET", c, "").Body, 200, `"offset":2,`)
		o.api.Expect("PUT", streamPath+"/cursors/z", `{"offset":"next"}`, 201, `"oldest_timestamp":null`)
		o.get("queues/%2F/s/cursors?sort=lag").expect(`length=2 0.name="z" 1.lag=3 1.oldest_timestamp>0 1.updated_timestamp>0`)
		o.get("queues/%2F/s/cursors?page=1&name=Z").expect("total_count=2 items.length=1")

		ch := o.readStream(o.amqp("/"), 1, 1, "c", amqp091.Map{"x-stream-cursor": "a/b"})
		if got := ch.Deliver().Text(); got != "m0" || o.get("consumers").number("0.stream.offset") != 3 {
			t.Errorf("the consumer started at %q, not at the cursor", got)
		}
		o.api.Expect("PUT", c, `{"offset":0}`, 409, "has consumers; stop them first")
		o.api.Expect("DELETE", c, "", 409, `"error":"conflict"`)
		ch.Leave()
		o.stepsThroughFollower([]step{{"DELETE", c, "", 204, ""}, {"DELETE", c, "", 404, ""}, {"GET", c, "", 404, ""}})
		if o.log.Count("audit=cursor.reset", "user=root", "stream=s", "name=a/b", "position=3s") != 1 ||
			o.log.Count("audit=cursor.delete", "protocol=HTTP", "name=a/b") != 3 {
			t.Error("the audit log lacks a reset or a deletion")
		}
	})
}

func TestInvalidCursorRequestsChangeNothing(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const c = streamPath + "/cursors/c"
		o.api.Must("PUT", streamPath, streamBody)
		o.api.Must("PUT", "/api/queues/%2F/q", "")
		o.stepsThroughFollower([]step{
			{"PUT", c, "", 400, "offset is missing"},
			{"PUT", c, `{"offset":null}`, 400, "offset is null"},
			{"PUT", c, `{"ofset":1}`, 400, "unknown key"},
			{"PUT", c + "?dry_run=true", offsetBody, 400, "unknown query parameter"},
			{"PUT", c, `{"offset":true}`, 400, "offset must be first, last, next"},
			{"PUT", c, `{"offset":-1}`, 400, `invalid position \"-1\"`},
			{"PUT", c, `{"offset":1.5}`, 400, "invalid position"},
			{"PUT", c, `{"offset":""}`, 400, "invalid position"},
			{"PUT", c, `{"offset":"2026-01-02"}`, 400, "RFC 3339"},
			{"PUT", c + strings.Repeat("x", 255), offsetBody, 400, "1 to 255 bytes"},
			{"PUT", c + "%1B", offsetBody, 400, "control characters"},
			{"DELETE", streamPath + "/cursors", "", 405, "use GET, HEAD"},
			{"GET", "/api/queues/%2F/q/cursors", "", 400, "is not a stream"},
			{"PUT", "/api/queues/%2F/q/cursors/c", offsetBody, 400, "is not a stream"},
			{"PUT", "/api/queues/%2F/missing/cursors/c", offsetBody, 404, ""},
			{"GET", streamPath + "/cursors", "", 200, "[]"},
		})
	})
}
