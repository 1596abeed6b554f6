package management_test

import (
	"fmt"
	"time"
)

func delayOne(exchange string) func(*matrix) {
	return func(m *matrix) {
		// The exchange holds the message, because it is for a stream.
		m.root.Must("PUT", "/api/queues/vhome/vhome-delayed", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
		m.root.Must("POST", "/api/bindings/vhome/e/vhome-x/q/vhome-delayed", `{"routing_key":"vhome-delayed"}`)
		m.root.Must("POST", "/api/exchanges/vhome/"+exchange+"/publish", message("vhome-delayed", `{"headers":{"x-delay":86400000}}`))
	}
}

// scheduleOne publishes a job that the queue vhome-jobs keeps.
func scheduleOne(exchange string) func(*matrix) {
	return func(m *matrix) {
		m.root.Must("PUT", "/api/policies/vhome/vhome-due", `{"pattern":"^vhome-jobs$","definition":{"deliver-at-header":"eta"}}`)
		m.root.Must("PUT", "/api/queues/vhome/vhome-jobs", `{"durable":true}`)
		m.root.Must("POST", "/api/bindings/vhome/e/vhome-x/q/vhome-jobs", `{"routing_key":"vhome-jobs"}`)
		m.root.Must("POST", "/api/exchanges/vhome/"+exchange+"/publish",
			message("vhome-jobs", fmt.Sprintf(`{"headers":{"eta":%d}}`, time.Now().Add(24*time.Hour).UnixMilli())))
	}
}

func readsDefaultExchange(p persona) bool { return administers(p) && may("r")(p) }

var delayedEntries = []entry{
	{route: "GET exchanges/{}/{}/delayed", path: "exchanges/vhome/vhome-x/delayed", allowed: may("r"),
		status: 200, prepare: delayOne("vhome-x"), unlogged: true, shows: `"not_before"`},
	{route: "GET exchanges/{}/{}/delayed", path: "exchanges/vhome/amq.default/delayed", allowed: readsDefaultExchange,
		status: 200, prepare: delayOne("amq.default"), unlogged: true, shows: `"not_before"`},
	{route: "POST exchanges/{}/{}/delayed/delete", path: "exchanges/vhome/vhome-x/delayed/delete", allowed: may("r"),
		status: 200, prepare: scheduleOne("vhome-x")},
	{route: "POST exchanges/{}/{}/delayed/delete", path: "exchanges/vhome/amq.default/delayed/delete",
		allowed: readsDefaultExchange, status: 200, prepare: scheduleOne("amq.default")},
	{route: "GET queues/{}/{}/scheduled", path: "queues/vhome/vhome-jobs/scheduled", allowed: may("r"),
		status: 200, prepare: scheduleOne("vhome-x"), unlogged: true, shows: `"not_before"`},
	{route: "POST queues/{}/{}/scheduled/move", path: "queues/vhome/vhome-jobs/scheduled/move", body: `{"target":"nowhere"}`,
		allowed: may("r"), status: 200, prepare: scheduleOne("vhome-x")},
}
