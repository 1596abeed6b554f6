package broker

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/protocol/backupfile"
)

func TestBackupBeginsBeforeItsHeaderIsKnown(t *testing.T) {
	for _, early := range []int{0, 3, len(backupfile.Preamble())} {
		synctest.Test(t, func(t *testing.T) {
			r, pipe := io.Pipe()
			w, start := newEarlyWriter(pipe), make([]byte, early)
			if _, err := io.ReadFull(r, start); err != nil {
				t.Fatal(err)
			}
			go func() {
				file, err := backupfile.NewWriter(w, backupfile.Header{})
				if err == nil {
					err = file.Close()
				}
				pipe.CloseWithError(err)
			}()
			file, err := backupfile.NewReader(io.MultiReader(bytes.NewReader(start), r))
			if err == nil {
				_, err = io.Copy(io.Discard, file)
			}
			if err != nil {
				t.Errorf("after %d early bytes: %v", early, err)
			}
		})
	}
}
