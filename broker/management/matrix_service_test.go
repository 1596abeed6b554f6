package management_test

import (
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

// decideForPersonas answers as a web service whose users are the personas.
func decideForPersonas() func(webtest.Question) string {
	all, names := personas(), regexp.MustCompile(persona{rights: "c"}.pattern("c"))
	return func(q webtest.Question) string {
		i := slices.IndexFunc(all, func(p persona) bool { return p.name() == q.Get("username") })
		switch {
		case i < 0:
		case q.About == "user":
			return "allow " + all[i].tag
		case q.Get("vhost") != all[i].vhost:
		case q.About != "resource", all[i].pattern(q.Get("permission")[:1]) != "" && names.MatchString(q.Get("name")):
			return "allow"
		}
		return "deny"
	}
}

func TestMatrixWithWebService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		service := webtest.NewAuthService(t, webservice.Config{CacheTime: time.Hour}, decideForPersonas())
		m := newMatrix(newWorld(t, nodetest.WithMQTT, service.Configure))
		for _, p := range personas() {
			m.root.Must("DELETE", "/api/users/"+p.name(), "")
		}
		m.checkLists()
		for _, e := range entries {
			switch e.route {
			case "GET trace/{}":
				e.path, e.allowed = "trace/vhome", func(persona) bool { return false }
			case "GET users/without-permissions":
				e.shows = "[]"
			}
			if e.prepare != nil {
				e.prepare(m)
			}
			for _, p := range personas() {
				m.try("follower", m.relayed, p, &e)
			}
		}
	})
}
