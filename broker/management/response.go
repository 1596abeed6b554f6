package management

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// object is a JSON object in a response.
type object = map[string]any

// errorBody is the JSON body of an error response, in RabbitMQ's format.
type errorBody struct {
	Code   string `json:"error"`
	Reason string `json:"reason"`
}

// writeJSON writes a response with a JSON body.
func writeJSON(w http.ResponseWriter, status int, body any) {
	data, err := json.Marshal(body)
	if err != nil {
		status, data = http.StatusInternalServerError, []byte(`{"error":"internal","reason":"cannot encode the response"}`)
	}
	writeEncoded(w, status, data)
}

func setJSONHeaders(h http.Header) {
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-cache")
	h.Set("X-Content-Type-Options", "nosniff")
}

// writeEncoded is writeJSON for a body that is already encoded.
func writeEncoded(w http.ResponseWriter, status int, data []byte) {
	setJSONHeaders(w.Header())
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	w.WriteHeader(status)
	_, _ = w.Write(data) // fails only if the client has disconnected
}

// ok responds with status 200 and a JSON body.
func (c *call) ok(body any) error {
	writeJSON(c.w, http.StatusOK, body)
	return nil
}

// done responds with a status and no body.
func (c *call) done(status int) error {
	c.w.WriteHeader(status)
	return nil
}

// put responds to a PUT with 201 if it created the object, or 204 if the object already existed.
func (c *call) put(existed bool) error {
	if existed {
		return c.done(http.StatusNoContent)
	}
	return c.done(http.StatusCreated)
}

// fromBroker maps a broker error to an HTTP error. It strips the reply code's name, such as
// "NOT_FOUND - ", from the message.
func fromBroker(e *broker.Error) *httpError {
	reason := e.Message
	if name, text, ok := strings.Cut(e.Message, " - "); ok && strings.ToUpper(name) == name {
		reason = text
	}
	switch e.Code {
	case fsm.NotFound:
		return errNotFound
	case fsm.AccessRefused:
		return notAuthorised(reason)
	case broker.NotLeader, broker.NoLeader, broker.LeadershipLost, broker.Overloaded:
		return unavailable(reason)
	case fsm.InternalError:
		return &httpError{http.StatusInternalServerError, errorBody{"internal", reason}}
	}
	return &httpError{http.StatusBadRequest, errorBody{"bad_request", reason}}
}
