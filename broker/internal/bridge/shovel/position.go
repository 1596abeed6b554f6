package shovel

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/fsm"
)

// position is how far a shovel has read a stream, or through which queue it reads an exchange. Its JSON
// form is replicated state.
type position struct {
	Source string  `json:"source"`          // see identify
	Next   *uint64 `json:"next,omitempty"`  // offset of the first message that is not forwarded
	Since  int64   `json:"since,omitempty"` // where to resume while Next is unknown, in Unix seconds
	End    *uint64 `json:"end,omitempty"`   // offset at which src-delete-after queue-length is met
	// Number identifies a local stream: its queue number less that of its vhost, which unlike the
	// number itself is the same after a restore. It is 0 if unknown.
	Number uint64 `json:"queue,omitempty"`
	// Digest identifies a remote stream by its message at offset Next-1. It is 0 if unknown.
	Digest uint64 `json:"digest,omitempty"`
	Read   int64  `json:"read,omitempty"` // when that message was read, in Unix seconds
	// Plain is set if the source was last seen missing, or as a queue of another type. Every message of a
	// stream with its name is then newer than the shovel.
	Plain bool `json:"plain,omitempty"`

	Bound string `json:"bound,omitempty"` // the name of an exchangeQueue
	Owner string `json:"owner,omitempty"` // the ID of the cluster that reads it

	Count *count `json:"count,omitempty"` // set by positionStore.save
}

// identify returns a digest of the keys that give a position its meaning. A position that was stored
// for other values is ignored.
func identify(from *spec.Source) string {
	start, _ := from.ConsumerArguments.Lookup(streamarg.OffsetName)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %x", places(from), from.Queue, start.Raw))
	return fmt.Sprintf("%x", sum[:8])
}

// places returns the addresses and vhosts of a source, sorted and without logins.
func places(from *spec.Source) (list []string) {
	for _, u := range from.URIs {
		list = append(list, u.Address+"/"+u.Vhost)
	}
	slices.Sort(list)
	return list
}

// positionStore replicates the position of one shovel.
type positionStore struct {
	watch     broker.ParameterWatch
	parameter *fsm.ParameterInfo
	copies    bool      // the shovel has dest-stream-cursor, so that Next is only where the copy starts
	stored    string    // "" if there is no position
	counted   bool      // stored has a count
	progress  *progress // of the shovel; nil if it needs no count
}

// load returns the stored position if it belongs to the source, and otherwise an empty one.
func (s *positionStore) load(source string) (p position) {
	s.stored = s.watch.ShovelPosition(s.parameter)
	if s.copies {
		source += " copy"
	}
	err := json.Unmarshal([]byte(s.stored), &p)
	if s.counted = p.Count != nil; err != nil || p.Source != source {
		return position{Source: source}
	}
	return p
}

// save waits until a changed position is committed. It fails with errStartOver if the stored one is
// gone, as after the shovel was deleted and set again before its job was stopped.
func (s *positionStore) save(ctx context.Context, p position) error {
	p.Count = s.currentCount()
	value, _ := json.Marshal(p) // numbers and strings always encode
	if string(value) == s.stored {
		return nil
	}
	err := s.watch.PutShovelPosition(ctx, s.parameter, string(value), s.stored == "")
	if hasCode(err, fsm.NotFound) && s.stored != "" {
		return errStartOver
	}
	if p.Plain && hasCode(err, fsm.PreconditionFailed) { // a full table of parameters must not stop a queue
		return nil
	}
	if err != nil && !hasCode(err, fsm.NotFound) { // a deleted shovel needs no position
		return fmt.Errorf("store the shovel's position: %w", err)
	}
	if err == nil {
		s.stored, s.counted = string(value), p.Count != nil
	}
	return nil
}
