package permit

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
)

func TestCheckerFollowsPermissionsUntilAccessIsLost(t *testing.T) {
	env, index := &Env{Machine: fsm.New(fsm.Options{}), Users: auth.NewDirectory(auth.Settings{})}, uint64(0)
	env.Users.Attach(env.Machine)
	expect := func(err error, text string) {
		t.Helper()
		if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
			t.Fatalf("got %v, want %q", err, text)
		}
	}
	apply := func(c fsm.Command) {
		var entry fsm.Batch
		entry.Begin(1, index, 1, 0)
		entry.Append(c)
		index++
		results, err := env.Machine.Apply(index, 1, entry.Finish())
		expect(err, "")
		expect(failure.Of(results[0]), "")
	}
	for level := range fsm.MaxFeatureLevel() {
		apply(fsm.RaiseFeatureLevel{Level: level + 1})
	}
	apply(fsm.PutUser{Name: "ada"})
	id := auth.Current(env.Users, "ada")
	user, err := env.Users.Resolve(id)
	expect(err, "")
	c := New(env, Client{Actor: auth.Actor{User: "ada"}, Vhost: fsm.VhostInfo{Number: 1, Name: "/"}})
	expect(c.Grant(id, user), "access to vhost '/' refused")

	permission := fsm.PutPermission{Vhost: 1, User: "ada", Write: "^amq", Read: "^own$"}
	apply(permission)
	apply(fsm.PutTopicPermission{Vhost: 1, User: "ada", Exchange: "amq.topic", Write: "^own$"})
	expect(c.Grant(id, user), "")
	expect(c.Publish("amq.topic", "own", nil), "")
	expect(c.Publish("amq.topic", "other", nil), "topic 'other'")
	expect(c.Policy(false), "policymaker tag")
	expect(c.ParameterValue("shovel", `{"src-uri":"amqp://","src-queue":"other","dest-uri":"amqp://"}`, ""), "queue 'other'")

	c.CountAnswers(1)
	for _, change := range []fsm.Command{fsm.DeletePermission{Vhost: 1, User: "ada"}, permission} {
		apply(change)
		if c.Refresh() || c.Queue(auth.Read, "own") == nil || c.Lost() != "" {
			t.Errorf("after %T: want no access, and no end before the response", change)
		}
	}
	c.CountAnswers(-1)
	expect(errors.New(c.Lost()), "access to vhost '/' refused")
}
