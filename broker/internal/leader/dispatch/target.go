package dispatch

import "context"

type targetKey struct{}

// WithTarget returns a context whose request may affect only the queue with the given number, and
// not a later queue of the same name.
func WithTarget(ctx context.Context, number uint64) context.Context {
	return context.WithValue(ctx, targetKey{}, number)
}

// IsTarget reports whether ctx allows its request to affect the queue with the given number.
func IsTarget(ctx context.Context, number uint64) bool {
	target, restricted := ctx.Value(targetKey{}).(uint64)
	return !restricted || target == number
}
