package native_test

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/client"
)

// A message with an unparsable expiration would never expire, so it is rejected, as over AMQP.
func TestInvalidExpirationsAreRejected(t *testing.T) {
	_, ch := dial(t, start(t))
	for expiration, right := range map[string]bool{"": true, "0": true, "60000": true, "315360000000": true,
		"5s": true, "5x": false, "-1": false, "1.5": false, " 1": false, "315360000001": false, "99999999999999999999": false} {
		_, err := ch.Publish(testContext(t), "amq.fanout", "", client.Message{Expiration: expiration})
		if right && err != nil || !right && !errors.Is(err, client.ErrPreconditionFailed) {
			t.Errorf("expiration %q: got unexpected result %v", expiration, err)
		}
	}
}

// Consumers trust user_id, so it must match the login, as over AMQP. An anonymous client cannot set
// it.
func TestUserIDMustMatchLogin(t *testing.T) {
	node := start(t)
	for login, right := range map[string]string{"": "", "guest": "guest"} {
		var o []client.Option
		if login != "" {
			o = append(o, client.WithCredentials(login, "guest"))
		}
		c := must[*client.Connection](t)(client.Dial(testContext(t), []string{node.address}, o...))
		ch := must[*client.Channel](t)(c.Channel(testContext(t)))
		for _, user := range []string{"", "guest", "bob"} {
			m := client.Message{UserID: user}
			_, err := ch.Publish(testContext(t), "amq.fanout", "", m)
			tx := ch.Tx()
			tx.Publish("amq.fanout", "", m)
			_, txErr := tx.Commit(testContext(t))
			for _, err := range []error{err, txErr} {
				if ok := user == "" || user == right; ok && err != nil || !ok && !errors.Is(err, client.ErrPreconditionFailed) {
					t.Errorf("user_id %q with login %q: got unexpected result %v", user, login, err)
				}
			}
		}
		_ = c.Close(testContext(t))
	}
}
