package migrate

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	cursorsKept = "These cursors already exist in Warren, and keep their offsets there. Check that their " +
		"consumers have skipped nothing."
	cursorsLeft = "These cursors are not copied, because the copy of their stream has not reached them."
	offsetsLeft = "Offsets that consumers of the stream protocol have stored are not copied. Start these " +
		"consumers in Warren at the given offsets, which are the last that they have read."
)

// position is a cursor, or an offset that a consumer of the stream protocol has stored.
type position struct {
	Name   string
	Offset int64
}

// positions lists a stream's "cursors" or "offsets". A missing stream has none.
func (b *broker) positions(ctx context.Context, stream queueID, kind string) (list []position, err error) {
	err = b.api.Get(ctx, adminapi.Path("queues", stream.Vhost, stream.Name, kind), &list)
	if adminapi.Status(err) == http.StatusNotFound {
		return nil, nil
	}
	return list, err
}

// copyCursors creates the cursors that the streams of a Warren source have and their copies lack, and
// adds the other positions to the result. Without its cursor, a consumer would start at the stream's end.
// It follows the transfer, because a cursor cannot be set beyond that end.
func (t *transfer) copyCursors(ctx context.Context, r *Result) error {
	var warnings findings
	defer func() { r.Warnings = append(r.Warnings, warnings.list...) }()
	for _, id := range slices.SortedFunc(maps.Keys(t.tasks), queueID.compare) {
		k := t.tasks[id]
		if !k.listed || !k.from.isStream() || k.to == nil || !k.to.isStream() {
			continue
		}
		for _, kind := range []string{"cursors", "offsets"} {
			source, err := t.from.positions(ctx, id, kind)
			if err != nil {
				return atSource(err)
			}
			if len(source) == 0 {
				continue
			}
			existing, err := t.to.positions(ctx, id, kind)
			if err != nil {
				return inWarren(err)
			}
			for _, p := range source {
				reason, left := t.copyPosition(ctx, k, kind, p, existing)
				name := fmt.Sprintf("%q at offset %d of %s", p.Name, p.Offset, k.from)
				if reason != "" {
					warnings.add(reason, name)
				}
				if left {
					r.NotCopied = append(r.NotCopied, name)
				}
			}
		}
	}
	return nil
}

// copyPosition copies one position, or returns why it does not. left is true if Warren then lacks it.
func (t *transfer) copyPosition(ctx context.Context, k *task, kind string, p position,
	existing []position) (reason string, left bool) {
	exists := slices.ContainsFunc(existing, func(e position) bool { return e.Name == p.Name })
	switch {
	case slices.Contains(existing, p), strings.HasPrefix(p.Name, shovelPrefix), exists && kind == "offsets":
		return "", false
	case exists:
		return cursorsKept, false
	case kind == "offsets":
		return offsetsLeft, true
	case k.depth.refusal != "" || k.depth.ready > 0 && p.Offset > k.depth.copied:
		return cursorsLeft, true
	}
	path := adminapi.Path("queues", k.to.Vhost, k.to.Name, "cursors", p.Name)
	if err := t.to.api.Change(ctx, http.MethodPut, path, map[string]int64{"offset": p.Offset}, nil); err != nil {
		return "These cursors are not copied: " + err.Error(), true
	}
	return "", false
}
