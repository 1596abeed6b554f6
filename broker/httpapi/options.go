package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// maxEmptyBody limits how much of a request body is read to check that it is empty.
const maxEmptyBody = 1 << 10

// removalOptions reads the only option of a removal, the query parameter force. It refuses any
// other and a non-empty body, because the client may have meant that as a condition or a dry run.
func removalOptions(w http.ResponseWriter, r *http.Request) (force bool, err error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxEmptyBody))
	if err != nil || !isEmpty(body) {
		return false, fmt.Errorf("this request takes no body, but has %.200q", body)
	}
	switch strings.ToLower(r.URL.RawQuery) {
	case "force=true", "force=1", "force=yes":
		return true, nil
	case "", "force=false", "force=0", "force=no":
		return false, nil
	}
	return false, fmt.Errorf("this request takes only force=true or force=false, but has the query %.200q",
		r.URL.RawQuery)
}

// isEmpty reports whether a body is blank, null or a JSON object without keys.
func isEmpty(body []byte) bool {
	var keys map[string]json.RawMessage
	return len(bytes.TrimSpace(body)) == 0 || json.Unmarshal(body, &keys) == nil && len(keys) == 0
}
