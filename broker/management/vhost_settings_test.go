package management_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

// Field report 12: a vhost's settings are stored, not only accepted.
func TestVhostSettings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const v = "/api/vhosts/v"
		const shown = v + "?columns=default_queue_type,delay_header,description,tags,tracing"
		w.stepsThroughFollower([]step{
			{"PUT", v, `{"default_queue_type":"lazy"}`, 400, "use classic, quorum or stream"},
			{"PUT", v, `{"delay_header":"never"}`, 400, "any-exchange or delayed-exchanges"},
			{"PUT", v, `{"tags":5}`, 400, "tags must be"},
			{"PUT", v, `{"default-queue-type":"quorum"}`, 400, "write default_queue_type"},
			{"GET", v, "", 404, ""},

			{"PUT", v, `{"description":"d","tags":"a, b","default_queue_type":"Quorum","tracing":true,` +
				`"delay_header":"delayed-exchanges"}`, 201, ""},
			{"GET", shown, "", 200, `{"default_queue_type":"quorum","delay_header":"delayed-exchanges",` +
				`"description":"d","tags":["a","b"],"tracing":true}`},
			{"GET", "/api/vhosts", "", 200, `"metadata":{"default_queue_type":"quorum","description":"d","tags":["a","b"]}`},
			{"PUT", "/api/queues/v/q", `{"durable":true}`, 201, ""},
			{"GET", "/api/queues/v/q", "", 200, `"type":"quorum"`},

			{"PUT", v, "", 204, ""},
			{"GET", shown, "", 200, `{"default_queue_type":"classic","delay_header":"delayed-exchanges",` +
				`"description":"","tags":[],"tracing":true}`},
			{"PUT", "/api/queues/v/classic", `{"durable":true}`, 201, ""},
			{"GET", "/api/queues/v/classic", "", 200, `"arguments":{"x-queue-type":"classic"}`},

			{"PUT", v, `{"description":"top","metadata":{"description":"m","tags":["m"],"default_queue_type":"quorum"},` +
				`"tracing":false,"delay_header":"any-exchange"}`, 204, ""},
			{"GET", shown, "", 200, `{"default_queue_type":"quorum","delay_header":"any-exchange",` +
				`"description":"top","tags":["m"],"tracing":false}`},
			{"PUT", v, `{"default_queue_type":"undefined"}`, 204, ""},
			{"PUT", "/api/queues/v/untyped", `{"durable":true}`, 201, ""},
			{"GET", "/api/queues/v/untyped", "", 200, `"arguments":{}`},
			{"PUT", v, `{"defaultqueuetype":"quorum"}`, 204, ""},
			{"GET", shown, "", 200, `"quorum"`},
		})
		if w.log.Count("level=WARN", "warren trace") != 1 {
			t.Error("turning tracing on must be logged once as having no effect")
		}
		w.stepsThroughFollower([]step{{"POST", "/api/definitions", `{"vhosts":[{"name":"v","tracing":true}]}`, 204, ""}})
		if w.log.Count("definitions.import", "warren trace") != 1 {
			t.Error("an import that turns tracing on must log that it has no effect")
		}
	})
}

func TestVhostProtection(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const v, protection = "/api/vhosts/v", "/api/vhosts/v/deletion/protection"
		w.stepsThroughFollower([]step{
			{"POST", protection, "", 404, ""},
			{"PUT", v, `{"protected_from_deletion":true}`, 201, ""},
			{"DELETE", v, "", 412, "protected from deletion"},
			{"DELETE", protection, "", 204, ""},
			{"GET", v, "", 200, `"protected_from_deletion":false`},
			{"POST", protection, "", 204, ""},
			{"PUT", v, `{"description":"kept"}`, 204, ""},
			{"DELETE", v, "", 412, "turn off protected_from_deletion"},
			{"DELETE", protection, "", 204, ""},
			{"GET", v, "", 200, `"description":"kept"`},
			{"DELETE", v, "", 204, ""},
		})
	})
}

func TestSettingsBelowTheirFeatureLevel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const needs = "needs feature level 3"
		w.stepsThroughFollower([]step{
			{"PUT", "/api/vhosts/old", `{"description":"d","default_queue_type":"stream","tracing":true}`, 201, ""},
			{"PUT", "/api/vhosts/old", "", 204, ""},
			{"PUT", "/api/vhosts/new", `{"delay_header":"delayed-exchanges"}`, 400, needs},
			{"GET", "/api/vhosts/new", "", 404, ""},
			{"POST", "/api/vhosts/old/deletion/protection", "", 400, needs},
			{"PUT", "/api/cluster-name", `{"name":"east"}`, 400, needs},
			{"PUT", "/api/policies/old/p", `{"pattern":"","definition":{"max-age":"1D"}}`, 400, needs},
			{"PUT", "/api/parameters/vhost-limits/old/limits", limitsBody, 201, ""},
		})
		if w.log.Count("level=WARN", "were not stored", "vhost=old", needs) != 1 {
			t.Error("the dropped settings must be logged once")
		}
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(2)) })
}
