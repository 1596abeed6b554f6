package usercheck

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

func FuzzQuestion(f *testing.F) {
	c := &Checker{users: fsm.New(fsm.Options{})}
	named, anonymous := c.digest("a"), c.digest("")
	f.Add(append(named[:], 0, 1, 'a'))
	f.Add(make([]byte, 34))
	f.Fuzz(func(t *testing.T, question []byte) {
		known := bytes.HasPrefix(question, named[:]) || bytes.HasPrefix(question, anonymous[:])
		if c.matches(bytes.NewReader(question)) && !known {
			t.Error("an unknown digest was confirmed")
		}
	})
}
