package management_test

import (
	"math"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// storeName records a name in a stream as a client of the stream protocol would. A publisher appends one
// message.
func (w *world) storeName(vhost, stream string, kind fsm.StreamNameKind, name string, value uint64) {
	w.t.Helper()
	m := w.leader.Machine()
	v, _ := m.Vhost(vhost)
	q, _ := m.Queue(v.Number, stream)
	var b fsm.Batch
	b.Begin(w.leader.Node().Leadership().Term, 0, time.Now().UnixMilli(), 0)
	if kind == fsm.OffsetName {
		b.Append(fsm.StoreOffset{Queue: q.Number, Name: name, Offset: value})
	} else {
		b.Append(fsm.AppendToStream{Queue: q.Number, Publisher: name, Messages: 1,
			Entries: append(fsm.AppendStreamEntry(nil, value, 1, nil), 0, 0, 0, 0)})
	}
	done := make(chan error, 1)
	w.leader.Node().Propose(b.Finish(), func(err error) { done <- err })
	w.check(<-done)
}

func TestStoredOffsetsShowTheirLag(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.api.Must("PUT", streamPath, streamBody)
		o.api.Expect("GET", streamPath+"/offsets", "", 200, "[]")
		o.storeName("/", "s", fsm.OffsetName, "first", 0)
		o.get("queues/%2F/s/offsets").expect("0.lag=0 0.missed=0 0.updated_timestamp>0")
		o.appendTo("s", 3)
		advance(10 * time.Second)
		o.appendTo("s", 2)
		o.storeName("/", "s", fsm.OffsetName, "last", 4)
		o.storeName("/", "s", fsm.OffsetName, "past", math.MaxUint64)
		o.get("queues/%2F/s/offsets").expect(`length=3 0.name="first" 0.offset=0 0.lag=4 1.lag=0 2.lag=0 2.missed=0`)
		o.api.Must("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"max-age":"8s"}}`)
		advance(2 * time.Second)
		o.get("queues/%2F/s/offsets?sort=lag").expect(`2.name="first" 2.lag=2 2.missed=2`)
		o.get("queues/%2F/s/offsets?page=1&name=LA").expect("total_count=3 items.length=1")
		o.api.Expect("GET", streamPath+"/publishers", "", 200, "[]")
	})
}

func TestStreamNamesOfAnyBytesAreDeleted(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.api.Must("PUT", streamPath, streamBody)
		for _, name := range []string{"plain", "..", "a\n\xff\x00 &;+/"} {
			escaped := url.QueryEscape(name)
			o.storeName("/", "s", fsm.OffsetName, name, 0)
			o.storeName("/", "s", fsm.PublisherName, name, math.MaxUint64)
			o.stepsThroughFollower([]step{
				{"GET", streamPath + "/offsets", "", 200, `"escaped_name":"` + escaped + `"`},
				{"DELETE", streamPath + "/offsets?name=" + escaped, "", 204, ""},
				{"DELETE", streamPath + "/offsets?name=" + escaped, "", 404, ""},
				{"GET", streamPath + "/publishers", "", 200, `"sequence":18446744073709551615`},
				{"DELETE", streamPath + "/publishers?name=" + escaped, "", 204, ""},
				{"GET", streamPath + "/publishers", "", 200, "[]"},
			})
		}
		for action, want := range map[string]int{"offset.delete": 2, "publisher.delete": 1} {
			if got := o.log.Count("audit="+action, "user=root", "stream=s", "name=plain"); got != want {
				t.Errorf("the audit log has %d records of %s, want %d", got, action, want)
			}
		}
	})
}

func TestInvalidRequestsForStreamNamesChangeNothing(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const offsets = streamPath + "/offsets"
		o.api.Must("PUT", streamPath, streamBody)
		o.api.Must("PUT", "/api/queues/%2F/q", "")
		o.storeName("/", "s", fsm.OffsetName, "a", 0)
		o.stepsThroughFollower([]step{
			{"DELETE", offsets, "", 400, "?name=NAME"},
			{"DELETE", offsets + "?name=a&name=b", "", 400, "?name=NAME"},
			{"DELETE", offsets + "?name=.*&use_regex=true", "", 400, "unknown query parameter"},
			{"DELETE", offsets + "?name=", "", 404, ""},
			{"DELETE", offsets + "?name=" + strings.Repeat("a", 1000), "", 404, ""},
			{"DELETE", "/api/queues/%2F/q/offsets?name=a", "", 400, "is not a stream"},
			{"GET", "/api/queues/%2F/missing/publishers", "", 404, ""},
			{"GET", offsets, "", 200, `"name":"a"`},
		})
	})
}

func TestResettingACursorDoesNotPassForResettingAnOffset(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const toFirst = `{"offset":"first"}`
		o.api.Must("PUT", streamPath, streamBody)
		o.api.Must("PUT", streamPath+"/cursors/both", toFirst)
		o.storeName("/", "s", fsm.OffsetName, "both", 7)
		o.storeName("/", "s", fsm.OffsetName, "stored", 7)
		o.stepsThroughFollower([]step{
			{"PUT", streamPath + "/cursors/stored", toFirst, 400, "is a stored offset"},
			{"GET", streamPath + "/cursors/stored", "", 404, ""},
			{"PUT", streamPath + "/cursors/both", toFirst, 200, ""},
			{"DELETE", streamPath + "/offsets?name=stored", "", 204, ""},
			{"PUT", streamPath + "/cursors/stored", toFirst, 201, ""},
		})
	})
}
