package management

import (
	"net/http"
	"net/url"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// The name is in the query, because clients of the stream protocol may use any bytes. A path cannot
// hold "..", an empty name, a line break or invalid UTF-8.
var deleteStreamNameOptions = options{texts: []string{"name"}}

// streamNameRoutes returns the routes for the stored offsets and the publishers' names of streams.
func streamNameRoutes() []route {
	return []route{
		{get, "queues/{vhost}/{stream}/offsets", seeContents, streamNames(fsm.OffsetName)},
		{del, "queues/{vhost}/{stream}/offsets", readQueue, deleteStreamNameOptions.guard(deleteStreamName(fsm.OffsetName))},
		{get, "queues/{vhost}/{stream}/publishers", seeContents, streamNames(fsm.PublisherName)},
		{del, "queues/{vhost}/{stream}/publishers", readQueue.and("write on the queue"),
			deleteStreamNameOptions.guard(deleteStreamName(fsm.PublisherName))},
	}
}

func streamNames(kind fsm.StreamNameKind) handler {
	return func(c *call) error {
		q, err := c.lookupStream()
		if err != nil {
			return err
		}
		names := c.inspection.StreamNames(&q, kind)
		s, _ := c.inspection.Stream(&q)
		return listResponse[fsm.StreamName]{
			parts:   onePart(listing.Of(names)),
			name:    func(n *fsm.StreamName) string { return n.Name },
			matches: func(n *fsm.StreamName, match matcher) bool { return match(n.Name) },
			item:    func(n *fsm.StreamName) object { return streamNameObject(kind, n, &s) },
		}.respond(c)
	}
}

func streamNameObject(kind fsm.StreamNameKind, n *fsm.StreamName, s *broker.StreamState) object {
	// JSON replaces the bytes of a name that are not UTF-8, so only escaped_name is always exact.
	o := object{"name": n.Name, "escaped_name": url.QueryEscape(n.Name), "updated_timestamp": n.Updated}
	if kind == fsm.PublisherName {
		o["sequence"] = n.Value
		return o
	}
	// Clients store the offset of the last message that they have processed. It may be beyond the end.
	next := s.NextOffset
	if n.Value < next {
		next = n.Value + 1
	}
	from := max(next, s.FirstOffset)
	o["offset"], o["lag"], o["missed"] = n.Value, s.NextOffset-from, from-next
	return o
}

func deleteStreamName(kind fsm.StreamNameKind) handler {
	return func(c *call) error {
		q, err := c.lookupStream()
		if err != nil {
			return err
		}
		names := c.r.URL.Query()["name"]
		if len(names) != 1 {
			return badRequest("give the name to delete once, as in ?name=NAME")
		}
		return c.withSession(q.Vhost, func(s *broker.Session) error {
			if err := s.DeleteStreamName(c.ctx, q.Name, kind, names[0]); err != nil {
				return err
			}
			return c.done(http.StatusNoContent)
		})
	}
}
