//go:build (deploy || kubernetes) && linux

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	queue = "orders"
	batch = 50 // messages that publish sends to each address
)

func certPool(pem []byte) *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	return pool
}

// An application is a RabbitMQ client that remembers which messages were confirmed.
type application struct {
	t              *testing.T
	user, password string
	tls            *tls.Config // nil for plain text
	sent           int
	confirmed      []string
}

// withChannel runs do on a new connection.
func (a *application) withChannel(address string, do func(*amqp.Channel) error) error {
	scheme := "amqp://"
	if a.tls != nil {
		scheme = "amqps://"
	}
	conn, err := amqp.DialConfig(scheme+address, amqp.Config{TLSClientConfig: a.tls.Clone(),
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: a.user, Password: a.password}}})
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return do(ch)
}

// publish sends a batch through each address. Like any client, it reconnects after a failover.
func (a *application) publish(addresses []string) {
	a.t.Helper()
	if len(addresses) == 0 {
		a.t.Fatal("no address accepts clients")
	}
	for _, address := range addresses {
		eventually(a.t, func() error { return a.withChannel(address, a.publishBatch) })
	}
}

func (a *application) publishBatch(ch *amqp.Channel) error {
	if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	pending := map[string]*amqp.DeferredConfirmation{}
	for range batch {
		a.sent++
		body := fmt.Sprint("order ", a.sent)
		confirmation, err := ch.PublishWithDeferredConfirm("", queue, false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
		if err != nil {
			return err
		}
		pending[body] = confirmation
	}
	for body, confirmation := range pending {
		if !confirmation.Wait() {
			return errors.New("a message was not confirmed")
		}
		a.confirmed = append(a.confirmed, body)
	}
	return nil
}

// expectNothingLost checks that the queue holds every confirmed message, and leaves them there.
func (a *application) expectNothingLost(address string) {
	a.t.Helper()
	missing := slices.Clone(a.confirmed)
	eventually(a.t, func() error {
		return a.withChannel(address, func(ch *amqp.Channel) error {
			for {
				d, ok, err := ch.Get(queue, false)
				if !ok {
					return err
				}
				missing = slices.DeleteFunc(missing, func(body string) bool { return body == string(d.Body) })
			}
		})
	})
	if len(missing) > 0 {
		a.t.Fatalf("%d of %d confirmed messages are lost: %q", len(missing), len(a.confirmed), missing)
	}
	a.t.Logf("all %d confirmed messages are present", len(a.confirmed))
}

// An executor runs commands in a node's container.
type executor interface {
	exec(input string, args ...string) (string, error)
}

// expectLoginRequired checks that a node refuses guest and anonymous clients, even from its own host.
func expectLoginRequired(t *testing.T, node executor) {
	t.Helper()
	_, err := node.exec("", "/warren", "list", "queues", "--user=guest", "--password-file=", "--password=guest")
	wantError(t, err, "ACCESS_REFUSED")
	_, err = node.exec("", "/warren", "list", "queues", "--user=", "--password-file=", "--password=")
	wantError(t, err, "ACCESS_REFUSED")
}

type clusterStatus struct {
	ClusterID string `json:"cluster_id"`
	Members   []struct {
		ID         string
		State      string
		ClusterTLS string `json:"cluster_tls"`
	}
}

// expectMembers waits until the cluster has a number of members, and returns its status.
func expectMembers(t *testing.T, node executor, want int) (status clusterStatus) {
	t.Helper()
	eventually(t, func() error {
		out, err := node.exec("", "/warren", "cluster", "status", "--json")
		if err != nil {
			return err
		}
		check(t, json.Unmarshal([]byte(out), &status))
		if len(status.Members) != want || status.ClusterID == "" {
			return fmt.Errorf("want a cluster of %d members: %s", want, out)
		}
		return nil
	})
	return status
}
