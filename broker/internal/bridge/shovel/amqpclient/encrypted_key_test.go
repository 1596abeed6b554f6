package amqpclient

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/format/spec"
)

func TestEncryptedKey(t *testing.T) {
	const dir = "../../../../../cluster/pemfile/testdata/"
	for parameter, want := range map[string]string{"&password=secret": "<nil>", "&password=x": "check the passphrase", "": "URI parameter password"} {
		s, err := spec.Parse(`{"src-queue":"a","dest-queue":"b","dest-uri":"amqp://","src-uri":"amqps://localhost?certfile=` +
			dir + "certificate.pem&keyfile=" + dir + "aes256.pem" + parameter + `"}`)
		if err == nil {
			_, err = tlsConfig(s.Source.URIs[0])
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", parameter, err, want)
		}
	}
}
