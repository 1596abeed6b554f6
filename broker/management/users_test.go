package management_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const (
	alice      = "/api/users/alice"
	rootUser   = "/api/users/" + webtest.Root
	fullAccess = `{"configure":".*","write":".*","read":".*"}`
)

// expectLogin checks whether a user who has a management tag can log in with a password.
func (w *world) expectLogin(user, password string, succeeds bool) {
	w.t.Helper()
	if got := w.relayed.Login(user, password).Do("GET", "/api/whoami", ""); (got.Status == 200) != succeeds {
		w.t.Errorf("login of %s with %q: %d %s", user, password, got.Status, got.Body)
	}
}

func TestUsers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Expect("GET", alice, "", 404, "")
		w.root.Expect("PUT", alice, `{"password":"first secret","tags":"management, a b,,c"}`, 201, "")
		w.relayed.Login("alice", "first secret").Expect("GET", "/api/whoami", "", 200,
			`{"name":"alice","tags":["management","a b","c"]}`)
		w.root.Expect("GET", "/api/users/ali", "", 404, "")
		exported := w.root.Expect("GET", alice, "", 200, `"hashing_algorithm":"argon2id"`).Body
		w.root.Expect("PUT", alice, exported, 204, "")
		w.expectLogin("alice", "first secret", true)

		w.root.Expect("PUT", alice, fmt.Sprintf(`{"password_hash":%q,"hashing_algorithm":null,"tags":["monitoring"],`+
			`"limits":{"max-channels":3,"max-connections":"4"}}`, webtest.Hash), 204, "")
		w.root.Expect("GET", alice, "", 200, `{"hashing_algorithm":"rabbit_password_hashing_sha256",`+
			`"limits":{"max-channels":3,"max-connections":4},"name":"alice","password_hash":"`+webtest.Hash+
			`","tags":["monitoring"]}`)
		w.expectLogin("alice", "first secret", false)
		w.expectLogin("alice", webtest.Password, true)
		w.direct.As("alice").Expect("GET", "/api/user-limits", "", 200, `"max-channels":3`)

		// As in RabbitMQ, a request without a password clears it, and other limits stay.
		w.root.Expect("PUT", alice, `{"tags":"management","limits":{"max-channels":-1}}`, 204, "")
		w.root.Expect("GET", alice, "", 200, `"limits":{"max-connections":4},"name":"alice","password_hash":""`)
		w.expectLogin("alice", webtest.Password, false)
		w.expectLogin("alice", "", false)

		w.root.Expect("GET", "/api/users/without-permissions?columns=name", "", 200, `[{"name":"alice"}]`)
		w.root.Expect("GET", "/api/users/?columns=name", "", 200, `[{"name":"alice"},{"name":"root"}]`)
		w.root.Expect("DELETE", alice, "", 204, "")
		w.root.Expect("DELETE", alice, "", 404, "")
		w.root.Expect("PUT", "/api/users/bulk-delete", `{"tags":[]}`, 201, "")
		w.root.Expect("GET", "/api/users/bulk-delete", "", 200, `"tags":[]`)
		if n := w.log.Count("first secret") + w.log.Count(webtest.Hash); n > 0 {
			t.Errorf("%d log lines contain a secret", n)
		}
	})
}

func TestBadUserChangesNothingAndIsNotEchoed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("alice", "management")
		before := w.root.Must("GET", alice, "").Body
		for body, reason := range map[string]string{
			`{"password":"7357"}`:                                        "tags_not_present",
			`{"password":"7357","tags":null}`:                            "tags is null",
			`{"password":"7357","tags":[7357]}`:                          "tags must be",
			`{"password":"7357","tag":"management"}`:                     `unknown key \"tag\"`,
			`{"passwd":"7357","tags":""}`:                                `unknown key \"passwd\"`,
			`{"Password":"7357","tags":""}`:                              `unknown key \"Password\"`,
			`{"password":null,"tags":""}`:                                "password is null",
			`{"password":7357,"tags":""}`:                                "password must be a string",
			`{"password":["7357"],"tags":""}`:                            "password must be a string",
			`{"password_hash":"7357","tags":""}`:                         "hash",
			`{"password_hash":"7357","hashing_algorithm":"x","tags":""}`: "algorithm is unknown",
			`{"password":"7357","password_hash":"7357","tags":""}`:       "either a password",
			`{"password":"7357","password":"7357","tags":""}`:            "more than once",
			`{"tags":"","limits":{"max-channel":1}}`:                     "unknown limit",
			`{"tags":"","limits":{"max-channels":null}}`:                 "must be an integer",
			`{"tags":"","limits":{"max-publish-rate":0}}`:                "at least 1",
			`{"tags":"","limits":7357}`:                                  "limits must be an object",
			`{"tags":"" "password":"7357"}`:                              "column 12",
			`{"tags":"","password":x7357}`:                               "not_json",
			`{"tags":"","password":"\7357"}`:                             "not_json",
			"{\"tags\":\"\",\"password\":\"\xe97357\"}":                  "invalid UTF-8",
			`password=7357&tags=`:                                        "not_json",
			`"7357"`:                                                     "not_json",
		} {
			if got := w.root.Expect("PUT", alice, body, 400, reason); strings.Contains(got.Body, "357") {
				t.Errorf("the response to %s quotes it: %s", body, got.Body)
			}
		}
		w.root.Expect("GET", alice, "", 200, before)
	})
}

func TestDefaultUserCanBePutBack(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		exported := w.root.Expect("GET", rootUser, "", 200, `"password_hash":""`).Body
		// The second request stores the user. The later ones must keep its password all the same.
		for _, body := range []string{exported, `{"tags":"administrator,x"}`, `{"tags":"administrator,x"}`, exported} {
			w.root.Expect("PUT", rootUser, body, 204, "")
			w.expectLogin(webtest.Root, webtest.Password, true)
		}
		w.root.PutUser("second", "administrator")
		w.root.Expect("PUT", rootUser, `{"tags":"administrator","password":""}`, 204, "")
		w.expectLogin(webtest.Root, webtest.Password, false)
	})
}

func TestBulkDelete(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/users/bulk-delete"
		for _, name := range []string{"a", "b", "c"} {
			w.root.PutUser(name, "administrator")
		}
		for _, body := range []string{``, `{"users":"a"}`, `{"users":["a",1]}`, `{"users":["a"],"dry_run":true}`,
			`{"users":["a"` + strings.Repeat(`,"a"`, 1000) + `]}`} {
			w.root.Expect("POST", path, body, 400, "users")
		}
		w.direct.As("a").Expect("POST", path, `{"users":["a","missing","b"]}`, 204, "")
		w.root.Expect("GET", "/api/users?columns=name", "", 200, `[{"name":"c"},{"name":"root"}]`)
		w.expectLogin("a", webtest.Password, false)
	})
}

func TestPermissions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/permissions/%2F/alice"
		const shown = `{"configure":"^(?!amq\\.).*","read":"","user":"alice","vhost":"/","write":"w"}`
		w.root.Expect("PUT", path, fullAccess, 400, "vhost_or_user_not_found")
		w.root.Expect("GET", alice+"/permissions", "", 404, "")
		w.root.PutUser("alice", "")
		w.root.PutUser("alice2", "")
		w.root.Permit("%2F", "alice2", "", "", "")
		w.root.Expect("PUT", "/api/permissions/missing/alice", fullAccess, 400, "vhost_or_user_not_found")
		w.root.Expect("GET", path, "", 404, "")
		w.root.Expect("GET", alice+"/permissions", "", 200, "[]")
		w.root.Expect("PUT", path, shown, 201, "")
		w.root.Expect("PUT", path, shown, 204, "")
		for body, reason := range map[string]string{
			`{"configure":"","write":""}`:                      "key missing: read",
			`{"configure":"","write":"","read":null}`:          "read is null",
			`{"configure":"","write":"","read":true}`:          "read must be a string",
			`{"configure":"","write":"","read":"("}`:           "invalid read pattern",
			`{"configure":"","write":"","read":"","Read":"a"}`: "unknown key",
		} {
			w.root.Expect("PUT", path, body, 400, reason)
		}
		w.root.Expect("GET", path, "", 200, shown)
		w.root.Expect("GET", alice+"/permissions", "", 200, "["+shown+"]")
		w.root.Expect("GET", "/api/vhosts/%2F/permissions?columns=user", "", 200,
			`[{"user":"alice"},{"user":"alice2"},{"user":"root"}]`)
		w.root.Expect("GET", "/api/vhosts/missing/permissions", "", 404, "")
		w.root.Expect("DELETE", path, "", 204, "")
		w.root.Expect("DELETE", path, "", 404, "")
	})
}

func TestTopicPermissions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/topic-permissions/%2F/alice"
		w.root.PutUser("alice", "management")
		w.root.Permit("%2F", "alice", ".*", ".*", ".*")
		w.root.Expect("GET", path, "", 404, "")
		w.root.Expect("PUT", path, `{"write":"a","read":"b"}`, 400, "key missing: exchange")
		w.root.Expect("PUT", path, `{"exchange":"amq.topic","write":"a","read":"^b$"}`, 201, "")
		w.root.Expect("PUT", path, `{"exchange":"x","write":"a","read":"b"}`, 201, "")
		var rows []json.RawMessage
		if err := json.Unmarshal([]byte(w.root.Must("GET", path, "").Body), &rows); err != nil || len(rows) != 2 {
			t.Fatalf("got %s, %v; want two rows", rows, err)
		}
		w.root.Expect("PUT", path, string(rows[0]), 204, "")
		w.root.Expect("GET", path+"/x", "", 200, `[{"exchange":"x","read":"b","user":"alice","vhost":"/","write":"a"}]`)

		const bind = "/api/bindings/%2F/e/amq.topic/e/amq.fanout"
		w.direct.As("alice").Expect("POST", bind, `{"routing_key":"b"}`, 201, "")
		w.direct.As("alice").Expect("POST", bind, `{"routing_key":"#"}`, 401, "topic")

		// Neither request may widen to all exchanges.
		w.root.Expect("DELETE", path, `{"exchange":"x"}`, 400, "unknown key")
		w.root.Expect("DELETE", path+"//", "", 400, "must not be empty")
		w.root.Expect("DELETE", path+"/x", "", 204, "")
		w.root.Expect("DELETE", path+"/x", "", 404, "")
		w.root.Expect("GET", alice+"/topic-permissions?columns=exchange", "", 200, `[{"exchange":"amq.topic"}]`)
		w.root.Expect("DELETE", path, "", 204, "")
		w.root.Expect("DELETE", path, "", 404, "")
		w.root.Expect("GET", "/api/topic-permissions", "", 200, "[]")
	})
}

func TestUsersNeedFeatureLevel2(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const permission, upgrade = "/api/permissions/%2F/root", "upgrade every node"
		w.root.Expect("PUT", alice, userBody, 400, upgrade)
		w.root.Expect("DELETE", rootUser, "", 400, upgrade)
		w.root.Expect("PUT", permission, permissionBody, 400, upgrade)
		w.root.Expect("PUT", "/api/topic-permissions/%2F/root", topicBody, 400, upgrade)
		w.root.Expect("PUT", permission, fullAccess, 204, "")
		w.root.Expect("PUT", rootUser, w.root.Must("GET", rootUser, "").Body, 204, "")
		w.root.Expect("PUT", "/api/vhosts/new", "", 201, "")
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(1)) })
}
