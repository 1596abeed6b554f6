package brokertest_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/broker/server"
)

func TestAnEmbeddedNodeReportsTheVersion(t *testing.T) {
	response, err := http.Get(strings.Replace(brokertest.Start(t).HTTPURL(), "//", "//guest:guest@", 1) + "/api/overview")
	check(t, err)
	defer response.Body.Close()
	var overview struct {
		Version string `json:"product_version"`
	}
	if err := json.NewDecoder(response.Body).Decode(&overview); err != nil || overview.Version != server.Version() {
		t.Errorf("the API reports version %q (%v), want %q", overview.Version, err, server.Version())
	}
}
