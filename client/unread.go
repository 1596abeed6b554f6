package client

import (
	"fmt"
	"slices"
)

// maxUnreadExamples limits unreadFailures.examples.
const maxUnreadExamples = 16

// unreadFailures counts the failed publishes whose result the application has not read, so that
// Connection.Close can report them. It is guarded by the connection's mu.
type unreadFailures struct {
	count    int
	examples []*Confirm // some of them, oldest first
	reported bool       // Close has called report
}

// add counts a publish that has just failed.
func (u *unreadFailures) add(f *Confirm) {
	if f.read {
		return
	}
	u.count++
	if len(u.examples) < maxUnreadExamples {
		u.examples = append(u.examples, f)
	}
}

// remove records that the application has read the error of a failed publish.
func (u *unreadFailures) remove(f *Confirm) {
	if !f.read {
		f.read = true
		u.count--
		u.examples = slices.DeleteFunc(u.examples, func(e *Confirm) bool { return e == f })
	}
}

// report returns an error if there are unread failures. Later calls return nil.
func (u *unreadFailures) report() error {
	repeated := u.reported
	u.reported = true
	const text = "%d asynchronous publishes failed, and their results were not read"
	switch {
	case repeated || u.count == 0:
		return nil
	case len(u.examples) == 0:
		return fmt.Errorf(text, u.count)
	}
	return fmt.Errorf(text+": %w", u.count, u.examples[0].err)
}
