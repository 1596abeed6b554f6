package cli

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// httpURL returns the URL of a path on a node. config is nil for plain text.
func httpURL(config *tls.Config, address, path string) string {
	if config != nil {
		return "https://" + address + path
	}
	return "http://" + address + path
}

// doDirect is adminapi.Direct with advice on TLS errors. config is nil for plain text.
func doDirect(request *http.Request, config *tls.Config) (*http.Response, error) {
	response, err := adminapi.Direct(request, config)
	return response, explainTLS(err)
}

// explainTLS names the flag that fixes a failed TLS handshake with an HTTP port. It returns other
// errors unchanged.
func explainTLS(err error) error {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return errors.New("the port does not use TLS (see --no-tls)")
	}
	if hint := tlsHint(err); hint != "" {
		return fmt.Errorf("%v%s", err, hint) // not wrapped, so that the hint is added only once
	}
	return err
}

// refusalText returns the message in an error response, or its status if it has none.
func refusalText(response *http.Response) string {
	var body struct{ Message string }
	_ = json.NewDecoder(io.LimitReader(response.Body, 4<<10)).Decode(&body)
	return cmp.Or(body.Message, response.Status)
}
