package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/fsm"
)

// TransferLeaderPath is the route that transfers leadership. It succeeds only on the leader, so a
// follower should relay it.
const TransferLeaderPath = "/v1/cluster/transfer-leader"

const (
	// transferTimeout limits checking the successor, the transfer and the election.
	transferTimeout = 8 * time.Second
	// maxTransferBody limits the request body, in bytes.
	maxTransferBody = 1 << 10
)

// leaderTransferrer is an Access that can transfer leadership.
type leaderTransferrer interface {
	TransferLeaderAs(ctx context.Context, id *auth.Identity, client broker.Client, nodeID string) (broker.LeaderTransfer, error)
}

var _ leaderTransferrer = (*broker.Broker)(nil)

// transferLeader responds with the new leader, or with 409 if the transfer is refused or fails.
func (a *api) transferLeader(w http.ResponseWriter, r *http.Request, id *auth.Identity) {
	node, err := transferTarget(w, r)
	if err != nil {
		writeError(w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	access, ok := a.Access.(leaderTransferrer)
	if !ok {
		writeError(w, http.StatusServiceUnavailable, "unavailable", "this node is not part of a cluster")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), transferTimeout)
	defer cancel()
	result, err := access.TransferLeaderAs(ctx, id, broker.Client{Peer: r.RemoteAddr, Protocol: protocols.HTTP.Name()}, node)
	switch {
	case err == nil:
		writeJSON(w, http.StatusOK, result)
	case broker.AsError(err).Code == fsm.AccessRefused:
		writeFailure(w, refused(err))
	default:
		writeError(w, http.StatusConflict, "not_transferred", err.Error())
	}
}

// transferTarget returns the node ID in the request's body, or "" if it names none. It refuses any
// other option, because ignoring a misspelled one would make the wrong node the leader.
func transferTarget(w http.ResponseWriter, r *http.Request) (string, error) {
	const usage = `this request takes no query, and either no body or {"node": "ID"}`
	if r.URL.RawQuery != "" {
		return "", errors.New(usage)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxTransferBody))
	if err != nil {
		return "", fmt.Errorf("%s: %w", usage, err)
	}
	if body = bytes.TrimPrefix(body, []byte("\uFEFF")); isEmpty(body) {
		return "", nil
	}
	var options struct{ Node string }
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if !json.Valid(body) || decoder.Decode(&options) != nil {
		return "", fmt.Errorf("%s, but has %.200q", usage, body)
	}
	return options.Node, nil
}
