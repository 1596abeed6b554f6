package migrate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// shovelPrefix starts the name of every shovel of a migration.
const shovelPrefix = "warren-migrate-"

// stopTimeout bounds the wait for a removed shovel to finish.
const stopTimeout = time.Minute

// shovelID identifies a shovel in Warren.
type shovelID struct {
	Vhost string `json:"vhost"`
	Name  string `json:"name"`
}

// shovelFor returns the shovel that moves a queue. Its name is short and plain for any queue name,
// and a hash keeps it unique.
func shovelFor(q queueID) shovelID {
	const maxReadable = 64
	readable := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '-' {
			return r
		}
		return '_'
	}, q.Name)
	sum := sha256.Sum256([]byte(q.Name))
	return shovelID{q.Vhost, fmt.Sprintf("%s%.*s-%x", shovelPrefix, maxReadable, readable, sum[:8])}
}

func (id shovelID) path() string { return adminapi.Path("parameters", "shovel", id.Vhost, id.Name) }

// shovelStatus is a row of Warren's list of shovels.
type shovelStatus struct {
	shovelID
	Node      string `json:"node"`
	State     string `json:"state"`
	Reason    string `json:"reason"`
	Flow      string `json:"blocked_status"`
	Forwarded int64  `json:"forwarded"` // since the current leader started the shovel
	Pending   int64  `json:"pending"`
}

func (s shovelStatus) running() bool { return s.State == "running" }

// refused reports whether the queue in Warren refuses the shovel's messages.
func (s shovelStatus) refused() bool { return s.Flow == "flow" }

// tooLarge reports whether the shovel has stopped at a message that exceeds Warren's size limit.
func (s shovelStatus) tooLarge() bool { return !s.running() && tooLargeReason.MatchString(s.Reason) }

var tooLargeReason = regexp.MustCompile(`^[a-z ,:;]*CONTENT_TOO_LARGE - `) // no quoted name precedes it

// shovels manages a migration's shovels in Warren.
type shovels struct {
	api    *adminapi.Client
	from   url.URL // the source's AMQP address, with credentials
	window int
	cursor string // see streams
	leader string // the node in the last status; "" before the first
}

// start creates or replaces the shovel of a source queue.
func (s *shovels) start(ctx context.Context, q *queue) error {
	type definition struct {
		SourceURI         string `json:"src-uri"`
		SourceQueue       string `json:"src-queue"`
		SourcePredeclared bool   `json:"src-predeclared"`
		Prefetch          int    `json:"src-prefetch-count"`
		Poll              bool   `json:"src-poll"`
		URI               string `json:"dest-uri"`
		Queue             string `json:"dest-queue"`
		Predeclared       bool   `json:"dest-predeclared"`
		KeepRoute         bool   `json:"dest-keep-route"`
		StreamCursor      string `json:"dest-stream-cursor,omitempty"`
		AckMode           string `json:"ack-mode"`
		ReconnectDelay    int    `json:"reconnect-delay"`
	}
	window := s.window
	if limit, limited := q.deliveryLimit(); limited && limit == 0 { // an interruption drops all that is in flight
		window = 1
	}
	var cursor string
	if q.isStream() {
		cursor = s.cursor
	}
	return s.api.Do(ctx, http.MethodPut, shovelFor(q.queueID).path(), map[string]definition{"value": {
		SourceURI: inVhost(s.from, q.Vhost), SourceQueue: q.Name, SourcePredeclared: true, Prefetch: window,
		Poll: q.AutoDelete, // the source deletes such a queue when its last consumer leaves
		URI:  inVhost(url.URL{Scheme: "amqp"}, q.Vhost), Queue: q.Name, Predeclared: true, KeepRoute: true,
		StreamCursor: cursor, AckMode: "on-confirm", ReconnectDelay: 1,
	}}, nil)
}

// remove deletes a shovel if it exists, and waits until it has acknowledged its last message. It
// returns the final status, which is zero if the shovel ran under another leader.
func (s *shovels) remove(ctx context.Context, id shovelID) (shovelStatus, error) {
	err := s.api.Do(ctx, http.MethodDelete, id.path(), nil, nil)
	if err != nil && adminapi.Status(err) != http.StatusNotFound {
		return shovelStatus{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	for {
		var status shovelStatus
		err := s.api.Get(ctx, adminapi.Path("shovels", "vhost", id.Vhost, id.Name)+"?finished=true", &status)
		switch {
		case adminapi.Status(err) == http.StatusNotFound:
			return shovelStatus{}, nil
		case err != nil || status.State == "deleted":
			return status, err
		}
		poll.Sleep(ctx, stepInterval/10)
	}
}

// statuses returns the state of every shovel that belongs to a migration.
func (s *shovels) statuses(ctx context.Context) (map[shovelID]shovelStatus, error) {
	var rows []shovelStatus
	if err := s.api.Get(ctx, adminapi.Path("shovels"), &rows); err != nil {
		return nil, err
	}
	own := map[shovelID]shovelStatus{}
	for _, row := range rows {
		s.leader = row.Node
		if strings.HasPrefix(row.Name, shovelPrefix) {
			own[row.shovelID] = row
		}
	}
	return own, nil
}
