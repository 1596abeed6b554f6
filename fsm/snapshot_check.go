package fsm

import (
	"fmt"
	"io"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// CheckSnapshot verifies a snapshot that is stored in files, without writing anything or building
// the state. It returns an error if a node could not restore all messages from it; see Unreadable.
// warning is not "" if a node could, but would find a corrupt message when delivering it.
func CheckSnapshot(files vfs.FS, r io.Reader) (warning string, err error) {
	var state *image
	corrupt, err := msgstore.Check(files, r, func(encoded []byte) (err error) {
		if err = refuseNewerImage(encoded); err == nil {
			state, err = decodeImage(encoded)
		}
		return err
	})
	if corrupt == nil {
		return "", err
	}
	for i := range state.Queues {
		if q := &state.Queues[i]; q.Number == corrupt.Queue {
			return fmt.Sprintf("queue %q has a corrupt message (%s)", q.Name, corrupt.What), nil
		}
	}
	return fmt.Sprintf("a message is corrupt (%s)", corrupt.What), nil
}
