package management_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

const (
	shovelBody = `{"value":{"src-uri":"amqp://u:s3cret@/source","src-queue":"a",` +
		`"dest-uri":"amqp://u:s3cret@/target","dest-queue":"b"}}`
	limitsBody         = `{"value":{"max-queues":1000}}`
	operatorPolicyBody = `{"value":` + policyBody + `}`
)

func isPolicymaker(p persona) bool { return p.tag == "policymaker" || administers(p) }

var settingsEntries = []entry{
	read("parameters", "parameters", isPolicymaker, ""),
	read("parameters/{}", "parameters/vhost-limits", isPolicymaker, ""),
	read("parameters/{}/{}", "parameters/operator_policy/vhome", makesPolicies, "vhome-p"),
	read("parameters/{}/{}/{}", "parameters/operator_policy/vhome/vhome-p", makesPolicies, "max-length"),
	create("parameters/{}/{}/{}", "parameters/operator_policy/vhome/vhome-new", operatorPolicyBody, administers, 201),
	remove("parameters/{}/{}/{}", "parameters/operator_policy/vhome/vhome-new", operatorPolicyBody, administers),
	repeat("parameters/{}/{}/{}", "parameters/vhost-limits/vhome/limits", limitsBody, administers),
	{route: "PUT parameters/{}/{}/{}", path: "parameters/shovel/vhome/s", body: `{"value":{}}`,
		allowed: makesPolicies, status: 400},
	{route: "DELETE parameters/{}/{}/{}", path: "parameters/shovel/vhome/s", allowed: makesPolicies, status: 404},

	read("global-parameters", "global-parameters", isPolicymaker, "internal_cluster_id"),
	read("global-parameters/{}", "global-parameters/internal_cluster_id", isPolicymaker, "value"),
	create("global-parameters/{}", "global-parameters/g", `{"value":1}`, administers, 201),
	remove("global-parameters/{}", "global-parameters/g", `{"value":1}`, administers),
	repeat("cluster-name", "cluster-name", `{"name":"east"}`, administers),

	{route: "POST vhosts/{}/deletion/protection", path: "vhosts/vhome/deletion/protection", allowed: administers,
		status: 204, prepare: request("DELETE", "vhosts/vhome/deletion/protection", "")},
	{route: "DELETE vhosts/{}/deletion/protection", path: "vhosts/vother/deletion/protection", allowed: administers,
		status: 204, prepare: request("POST", "vhosts/vother/deletion/protection", "")},
}

// stepsThroughFollower runs requests as an administrator who is connected to a follower.
func (w *world) stepsThroughFollower(steps []step) {
	w.t.Helper()
	for _, s := range steps {
		w.relayed.As(webtest.Root).Expect(s.method, s.path, s.body, s.status, s.has)
	}
}

func TestGlobalParameters(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const g, name = "/api/global-parameters/g", "/api/cluster-name"
		const exact = `{"a":[123456789012345678901234567890,1.10,null],"b":"é"}`
		w.stepsThroughFollower([]step{
			{"GET", g, "", 404, ""},
			{"DELETE", g, "", 404, ""},
			{"PUT", g, `{"name":"g"}`, 400, "key_missing: value"},
			{"PUT", g, `{"value":"` + strings.Repeat("x", 16<<10) + `"}`, 400, "at most 16384 bytes"},
			{"PUT", g, `{"value":null}`, 201, ""},
			{"GET", g, "", 200, `{"name":"g","value":null}`},
			{"PUT", g, `{"name":"g","value":` + exact + `}`, 204, ""},
			{"GET", "/api/global-parameters", "", 200, `{"name":"g","value":` + exact + `}`},
			{"GET", "/api/parameters", "", 200, "[]"},
			{"DELETE", g, "", 204, ""},
			{"GET", g, "", 404, ""},
			{"PUT", "/api/global-parameters/internal_cluster_id", `{"value":"x"}`, 400, "cannot be changed"},

			{"PUT", name, `{}`, 400, "key_missing: name"},
			{"PUT", name, `{"name":7}`, 400, "must be a string"},
			{"PUT", name, `{"name":"a\nb"}`, 400, "control characters"},
			{"PUT", name, `{"name":"east"}`, 204, ""},
			{"GET", "/api/global-parameters/cluster_name", "", 200, `"value":"east"`},
			{"GET", name, "", 200, `{"name":"east"}`},
			{"DELETE", "/api/global-parameters/cluster_name", "", 204, ""},
		})
		if _, id := w.leader.Broker().Self(); w.leader.Broker().ClusterName() != id {
			t.Errorf("without the parameter the name is %q, want the ID %q", w.leader.Broker().ClusterName(), id)
		}
	})
}

func TestParametersOfOtherComponents(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const limits, policy = "/api/parameters/vhost-limits/%2f/limits", "/api/parameters/operator_policy/%2f/cap"
		w.stepsThroughFollower([]step{
			{"PUT", "/api/parameters/federation-upstream/%2f/u", `{"value":{}}`, 400, "uri is missing"},
			{"PUT", "/api/parameters/odd/%2f/u", `{"value":{}}`, 400, `component \"odd\" not found`},
			{"PUT", "/api/parameters//%2f/u", `{"value":{}}`, 404, ""},
			{"GET", "/api/parameters/odd", "", 200, "[]"},
			{"GET", "/api/parameters/shovel/none", "", 404, ""},

			{"PUT", limits, `{"value":{"max-queues":5,"max-connections":7}}`, 201, ""},
			{"PUT", limits, `{"value":{"max-queues":6,"max-widgets":1}}`, 400, "unknown limit"},
			{"PUT", limits, `{"value":{"max-connections":1,"max-publish-rate":0}}`, 400, "positive value"},
			{"PUT", limits, `{"value":5}`, 400, "must be an object"},
			{"PUT", limits + "2", limitsBody, 400, "is named limits"},
			{"GET", "/api/vhost-limits", "", 200, `{"max-connections":7,"max-queues":5}`},
			{"PUT", limits, limitsBody, 204, ""},
			{"GET", limits, "", 200, `"value":{"max-queues":1000}`},
			{"DELETE", limits, "", 204, ""},
			{"GET", "/api/vhost-limits", "", 200, "[]"},

			{"PUT", policy, `{"value":{"pattern":"","definition":{"max-length":1},"applyto":"x"}}`, 400, "applyto"},
			{"PUT", policy, operatorPolicyBody, 201, ""},
			{"GET", "/api/operator-policies/%2f/cap", "", 200, `"max-length":1`},
			{"GET", "/api/parameters", "", 200, `"component":"operator_policy","name":"cap"`},
			{"DELETE", policy, "", 204, ""},
			{"DELETE", policy, "", 404, ""},
		})
	})
}

func TestShovelParametersHidePasswords(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/parameters/shovel/%2f/s"
		w.root.Expect("PUT", path, shovelBody, 201, "")
		w.root.PutUser("maker", "policymaker,monitoring")
		w.root.Permit("%2f", "maker", ".*", ".*", ".*")
		for _, view := range []string{path, "/api/parameters", "/api/shovels/vhost/%2f/s"} {
			w.relayed.As(webtest.Root).Expect("GET", view, "", 200, "u:s3cret@/source")
			w.relayed.As("maker").Expect("GET", view, "", 200, "u:********@/source")
		}
		listed := w.root.Expect("GET", path+"?hide_passwords=true", "", 200, "@/source").Body
		w.root.Expect("PUT", path, listed, 204, "")
		refused := w.root.Expect("PUT", path, strings.Replace(shovelBody, "amqp:", "odd:", 1), 400, "src-uri").Body
		if all := listed + refused + w.root.Must("GET", "/api/shovels", "").Body; strings.Contains(all, "s3cret") {
			t.Errorf("a response has the password: %s", all)
		}
		if w.log.Count("s3cret") > 0 || w.log.Count("audit=parameter.put", "component=shovel") != 3 {
			t.Error("the log must have each of the three requests, without the password")
		}
		inspection, err := w.leader.Broker().Inspect(t.Context())
		w.check(err)
		if stored := inspection.Parameters(); len(stored) != 1 || strings.Count(stored[0].Value, "s3cret") != 2 {
			t.Errorf("the listed value was sent back, and the passwords are lost: %+v", stored)
		}
		w.root.Expect("DELETE", path, "", 204, "")
		w.root.Expect("GET", path, "", 404, "")
	})
}
