package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// maxEmptyBody limits how much of a request body is read to check that it is empty.
const maxEmptyBody = 1 << 10

// withoutOptions guards a destructive handler that takes no options. It refuses a request that has
// a query or a non-empty body, because the client may have meant that as a condition or a dry run.
func withoutOptions(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxEmptyBody))
		switch {
		case r.URL.RawQuery != "":
			writeError(w, http.StatusBadRequest, "bad_request", fmt.Sprintf("this request takes no options, but has the query %.200q", r.URL.RawQuery))
		case err != nil || !isEmpty(body):
			writeError(w, http.StatusBadRequest, "bad_request", fmt.Sprintf("this request takes no options, but has the body %.200q", body))
		default:
			next(w, r)
		}
	}
}

// isEmpty reports whether a body is blank, null or a JSON object without keys.
func isEmpty(body []byte) bool {
	var keys map[string]json.RawMessage
	return len(bytes.TrimSpace(body)) == 0 || json.Unmarshal(body, &keys) == nil && len(keys) == 0
}
