package management_test

import "testing"

func TestPreviewOfARemoval(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const path = "/api/removals/v/preview"
		w.purge(2)
		for range 3 {
			w.publish("v", "q")
		}
		w.stepsThroughFollower([]step{
			{"POST", "/api/removals/none/preview", `{"action":"delete_vhost"}`, 404, ""},
			{"POST", path, `{}`, 400, "action must be"},
			{"POST", path, `{"action":"purge"}`, 400, "names must be a list"},
			{"POST", path, `{"action":"purge","names":[1]}`, 400, "names must be a list"},
			{"POST", path, `{"action":"delete_messages","names":["q"],"limit":-1}`, 400, "limit"},
			{"POST", path, `{"action":"purge","names":["q","q","missing"]}`, 200, `{"final":0,"losses":[],"messages":3}`},
			{"POST", path, `{"action":"delete_messages","names":["q"],"limit":2}`, 200, `{"final":0,"losses":[],"messages":2}`},
			{"POST", path, `{"action":"delete_vhost"}`, 200, "1 queue and 5 messages for good, including 2 in the trash"},
			{"GET", "/api/queues/v/q", "", 200, `"messages":3`},
		})
	})
}
