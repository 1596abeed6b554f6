package federation_test

import (
	"strings"
	"testing"
)

func TestWhoMaySetAnUpstream(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.site("down")
		s.api.PutUser("ann", "policymaker")
		for vhost, read := range map[string]string{"v": ".*", "own": ".*", "%2F": ".*", "shared": "^ann"} {
			s.api.Must("PUT", "/api/vhosts/"+vhost, "")
			s.api.Permit(vhost, "ann", ".*", ".*", read)
		}
		s.withVhost("foreign")
		ann, path := s.api.As("ann"), s.upstreamPath("u")
		for uri, refusal := range map[string]string{
			"amqp:///own": "", "amqp://ann@/shared": "", "amqp://bob:p@n1.down": "",
			"amqp:///shared": "put your user name", "amqp:///%2F": "put your user name", // that vhost has the events of all
			"amqp:///foreign": "access to vhost", "amqp://root@/own": "needs that user's password",
			"amqps://bob:p@n1.down?cacertfile=/ca": "only an administrator",
		} {
			r := ann.Do("PUT", path, `{"value": {"uri": "`+uri+`"}}`)
			if r.Status < 300 != (refusal == "") || !strings.Contains(r.Body, refusal) {
				t.Errorf("%s: got %d %s, want the refusal %q", uri, r.Status, r.Body, refusal)
			}
		}

		const hidden = `{"value": {"uri": "amqp://bob:********@n1.down"`
		s.api.Must("PUT", path, `{"value": {"uri": "amqp://bob:s3cret@n1.down"}}`)
		ann.Expect("PUT", path, hidden+`, "queue": "private"}}`, 401, "give the password again")
		ann.Must("PUT", path, hidden+`, "max-hops": 2}}`)
		s.api.Expect("GET", path, "", 200, "s3cret")
		s.subscribe("#")
		s.setPolicy("", "u")
		s.awaitLinks("ACCESS_REFUSED")
		if shown := ann.Must("GET", "/api/parameters", "").Body + s.api.Must("GET", "/api/federation-links", "").Body +
			s.log.String(); strings.Contains(shown, "s3cret") {
			t.Errorf("the password is in %s", shown)
		}

		s.api.Permit("v", "ann", ".*", "^ann", ".*")
		ann.Expect("PUT", path, `{"value": {"uri": "amqp:///own"}}`, 401, "any exchange")
		ann.Expect("PUT", "/api/parameters/federation-upstream-set/v/s", `{"value": []}`, 401, "any exchange")
	})
}

func TestLostAccessStopsLinks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.site("down")
		up := s.withVhost("other")
		s.api.PutUser("ann", "policymaker")
		s.api.Permit("v", "ann", ".*", ".*", ".*")
		s.api.Permit("other", "ann", ".*", ".*", ".*")
		s.api.As("ann").Must("PUT", s.upstreamPath("u"), `{"value": {"uri": "amqp:///other"}}`)
		s.subscribe("#")
		s.setPolicy("", "u")
		s.awaitLinks(`"status":"running"`)

		s.api.Must("DELETE", "/api/permissions/other/ann", "")
		s.awaitLinks("stopped: user")
		up.publish("fed", "", "waits")
		s.expect()
		s.api.Permit("other", "ann", ".*", ".*", ".*")
		s.expect("waits")

		s.api.Must("DELETE", "/api/vhosts/other", "")
		up = s.withVhost("other")
		s.awaitLinks("was deleted")
		s.expect()
		if queues := up.list("queues"); len(queues) > 0 {
			t.Errorf("the link has declared %s in another tenant's vhost", queues)
		}
		if export := s.api.Must("GET", "/api/definitions", "").Body; strings.Contains(export, "amqp:///other") {
			t.Errorf("importing this would restore the access: %s", export)
		}
		s.setUpstream("u", up)
		s.awaitLinks(`"status":"running"`)
	})
}

func TestPolicyStartsNoLinkOfADeletedSetter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.site("down")
		up := s.withVhost("other")
		addAnn := func() {
			s.api.PutUser("ann", "policymaker")
			s.api.Permit("v", "ann", ".*", ".*", ".*")
			s.api.Permit("other", "ann", ".*", ".*", ".*")
		}
		addAnn()
		s.api.As("ann").Must("PUT", s.upstreamPath("u"), `{"value": {"uri": "amqp:///other"}}`)
		s.api.Must("DELETE", "/api/users/ann", "")
		addAnn()
		s.subscribe("#")
		s.setPolicy("", "u")
		s.awaitLinks("who set it, was deleted")
		s.Await("a problem with the remedy", func() bool {
			return strings.Contains(s.api.Must("GET", "/v1/problems", "").Body, "set it again as a user who has access")
		})
		s.setUpstream("u", up)
		s.awaitLinks(`"status":"running"`)
	})
}
