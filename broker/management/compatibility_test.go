package management_test

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestHashPassword(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const path = "/api/auth/hash_password/s3cret%2F"
		var hash struct{ OK string }
		first := w.root.Must("GET", path, "").Body
		w.check(json.Unmarshal([]byte(first), &hash))
		if w.root.Must("GET", path, "").Body == first {
			t.Error("the salt is constant")
		}
		w.root.Must("PUT", "/api/users/ann", `{"tags":"management","password_hash":"`+hash.OK+`"}`)
		w.root.Login("ann", "s3cret/").Must("GET", "/api/whoami", "")

		w.root.PutUser("untagged", "")
		for _, path := range []string{path, path + "/s3cret", "/api//auth/Hash%5Fpassword/s3cret"} {
			w.relayed.As("untagged").Expect("GET", path, "", 401, "")
		}
		if log := w.log.String(); strings.Contains(log, "s3cret") || !strings.Contains(log, "hash_password") {
			t.Errorf("want the refusal without the password, got %s", log)
		}
	})
}
