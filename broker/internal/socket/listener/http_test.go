package listener

import (
	"encoding/json"
	"maps"
	"net/http/httptest"
	"testing"
)

func TestPlainRequestIsRefusedInBothErrorFormats(t *testing.T) {
	w := httptest.NewRecorder()
	refusePlainRequest(w, "use TLS")
	var got map[string]string
	must(t, json.Unmarshal(w.Body.Bytes(), &got))
	want := map[string]string{"error": "tls_required", "reason": "use TLS",
		"code": "tls_required", "message": "use TLS"}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
