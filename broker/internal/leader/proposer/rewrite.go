package proposer

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

type rewriteKey struct{}

// WithRewrite returns a context whose commands, other than publishes, pass through rewrite when
// their log entry is assembled. The caller must check that the feature level allows the results.
func WithRewrite(ctx context.Context, rewrite func(fsm.Command) fsm.Command) context.Context {
	return context.WithValue(ctx, rewriteKey{}, rewrite)
}

// rewriteFrom applies the function that WithRewrite has put into ctx, if any.
func rewriteFrom(ctx context.Context, subs []Submission) {
	for i := range subs {
		s := &subs[i]
		if s.isPublish() {
			continue
		}
		rewrite, ok := ctx.Value(rewriteKey{}).(func(fsm.Command) fsm.Command)
		if !ok {
			return
		}
		command, prepare := s.Command, s.Prepare
		s.Prepare = func() fsm.Command {
			if prepare != nil {
				return rewrite(prepare())
			}
			if matched, ok := command.(*fsm.Matched); ok {
				matched.Command = rewrite(matched.Command)
				return matched
			}
			return rewrite(command)
		}
	}
}
