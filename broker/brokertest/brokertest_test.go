package brokertest_test

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/brokertest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectStatus(t *testing.T, url string, want int) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	check(t, err)
	request.SetBasicAuth("guest", "guest")
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	if response.StatusCode != want {
		t.Errorf("%s: status %d, want %d", url, response.StatusCode, want)
	}
}

func setTempDir(t *testing.T, dir string) {
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // Windows uses TMP instead of TMPDIR
}

func TestBrokersAreReadyAndIndependent(t *testing.T) {
	other, b := brokertest.Start(t), brokertest.Start(t)
	expectStatus(t, b.HTTPURL()+"/healthz/ready", http.StatusOK)
	conn, err := amqp.Dial(b.AMQPURL())
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	check(t, err)
	expectStatus(t, b.HTTPURL()+"/api/queues/%2F/q", http.StatusOK)
	expectStatus(t, other.HTTPURL()+"/api/queues/%2F/q", http.StatusNotFound)
}

func TestCleanupDisconnectsClientsAndRemovesData(t *testing.T) {
	dir := t.TempDir()
	setTempDir(t, dir)
	var b *brokertest.Broker
	disconnected := make(chan *amqp.Error, 1)
	if !t.Run("client left connected", func(t *testing.T) {
		b = brokertest.Start(t)
		conn, err := amqp.Dial(b.AMQPURL())
		check(t, err)
		conn.NotifyClose(disconnected)
	}) {
		return
	}
	<-disconnected
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	check(t, b.Close()) // closing a second time must succeed
}

func TestNewReportsAMissingTempDir(t *testing.T) {
	setTempDir(t, filepath.Join(t.TempDir(), "missing"))
	if _, err := brokertest.New(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want %v", err, fs.ErrNotExist)
	}
}
