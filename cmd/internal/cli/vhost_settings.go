package cli

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

type setVhost struct {
	adminTarget
	Name             string  `arg:"" help:"Virtual host name."`
	Description      *string `placeholder:"TEXT" help:"Description of the virtual host."`
	Tags             *string `placeholder:"TAG,..." help:"Comma-separated tags, which replace the current ones."`
	DefaultQueueType *string `enum:"classic,quorum,stream,none" placeholder:"TYPE" help:"Type of new queues that are declared without x-queue-type: classic, quorum, stream or none."`
	DelayHeader      *string `enum:"any-exchange,delayed-exchanges" placeholder:"WHERE" help:"Where the x-delay header acts: any-exchange, or delayed-exchanges for x-delayed-message exchanges only."`
	Protected        *bool   `negatable:"" help:"Refuse to delete the virtual host; --no-protected allows it again."`

	Trash *time.Duration `placeholder:"TIME" help:"How long purged and deleted messages stay restorable (default: 24h). It also applies to those in the trash already, so 0 deletes them and turns the trash off."`
	Yes   bool           `help:"Do not ask if --trash deletes entries in the trash."`
}

// vhostSettings holds the settings in a vhost's JSON. A PUT keeps those that are omitted.
type vhostSettings struct {
	Description      string   `json:"description"`
	Tags             []string `json:"tags"`
	DefaultQueueType string   `json:"default_queue_type,omitempty"`
	DelayHeader      *string  `json:"delay_header,omitempty"`
	Protected        *bool    `json:"protected_from_deletion,omitempty"`
	Trash            *int64   `json:"trash_ms,omitempty"`
}

// Run creates the virtual host if it is missing, and changes the settings that the flags give.
func (s *setVhost) Run(ctx context.Context, std Streams) error {
	if s.Name == "" {
		return usageErrorf("the name of the virtual host is empty")
	}
	if s.Trash != nil && (*s.Trash < 0 || *s.Trash > 0 && *s.Trash < time.Second || s.Trash.Milliseconds() > fsm.MaxTrashTime) {
		return usageErrorf("--trash %v: must be 0, or between a second and ten years", *s.Trash)
	}
	api, err := s.admin(ctx)
	if err != nil {
		return err
	}
	path := adminapi.Path("vhosts", s.Name)
	var before, after vhostSettings
	done := "set"
	if err := api.Get(ctx, path, &before); adminapi.Status(err) == http.StatusNotFound {
		done = "created"
	} else if err != nil {
		return err
	}
	if err := s.confirmTrashTime(ctx, std, api, before); err != nil {
		return err
	}
	wanted := s.merge(before)
	if err := api.Change(ctx, http.MethodPut, path, wanted, nil); err != nil {
		return err
	}
	if err := api.Get(ctx, path, &after); err != nil {
		return err
	}
	// Below feature level 3 the PUT succeeds without storing these settings.
	if after.Description != wanted.Description || len(after.Tags) < len(wanted.Tags) ||
		wanted.DefaultQueueType == "quorum" && after.DefaultQueueType != "quorum" {
		return fmt.Errorf("the settings of virtual host %s were not stored: they need feature level 3; "+
			"upgrade every node and unset --max-feature-level", s.Name)
	}
	if wanted.DefaultQueueType == "stream" && after.DefaultQueueType != "stream" {
		return fmt.Errorf("the default queue type of virtual host %s was not stored: streams need feature level %d; "+
			"upgrade every node and unset --max-feature-level", s.Name, fsm.LevelStreams)
	}
	if wanted.Trash != nil && after.Trash == nil { // earlier releases ignore the key
		return fmt.Errorf("--trash was not stored: it needs feature level %d; upgrade every node", fsm.LevelTrash)
	}
	// The API reports classic for a vhost without a default type too, which hides that change.
	hidden := s.DefaultQueueType != nil && after.DefaultQueueType == "classic"
	if done == "set" && !hidden && reflect.DeepEqual(before, after) {
		noteIfPresent(std.Err, present, "the virtual host already has these settings")
	}
	return printLine(std.Out, "%s virtual host %s", done, s.Name)
}

// merge returns the request that changes only what the flags give.
func (s *setVhost) merge(current vhostSettings) vhostSettings {
	v := vhostSettings{Description: current.Description, Tags: current.Tags,
		DelayHeader: s.DelayHeader, Protected: s.Protected}
	if s.Trash != nil {
		v.Trash = new(s.Trash.Milliseconds())
	}
	if s.Description != nil {
		v.Description = *s.Description
	}
	if s.Tags != nil {
		v.Tags = nil
		for tag := range strings.SplitSeq(*s.Tags, ",") {
			if tag = strings.TrimSpace(tag); tag != "" {
				v.Tags = append(v.Tags, tag)
			}
		}
	}
	switch {
	case s.DefaultQueueType != nil && *s.DefaultQueueType == "none":
		v.DefaultQueueType = "undefined"
	case s.DefaultQueueType != nil:
		v.DefaultQueueType = *s.DefaultQueueType
	case current.DefaultQueueType == "quorum", current.DefaultQueueType == "stream": // classic also stands for none
		v.DefaultQueueType = current.DefaultQueueType
	}
	return v
}

// confirmTrashTime asks before a shorter time ends entries in the trash at once.
func (s *setVhost) confirmTrashTime(ctx context.Context, std Streams, api *adminapi.Client, before vhostSettings) error {
	if s.Yes || s.Trash == nil || before.Trash == nil || s.Trash.Milliseconds() >= *before.Trash {
		return nil
	}
	list, err := readTrash(ctx, api, s.Name, "")
	shortening := time.Duration(*before.Trash)*time.Millisecond - *s.Trash
	list = slices.DeleteFunc(list, func(e *trashEntry) bool { return *s.Trash > 0 && time.Until(e.Ends) > shortening })
	if err != nil || len(list) == 0 {
		return err
	}
	return confirmDeletion(ctx, std, list)
}
