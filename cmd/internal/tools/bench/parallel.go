package bench

import (
	"fmt"
	"sync"
	"sync/atomic"
)

// InParallel calls f for 0 to n-1 on the given number of goroutines. Its error counts the failed
// calls and wraps the first failure.
func InParallel(n, goroutines int, f func(int) error) error {
	var next, failures atomic.Int64
	var first error
	var workers sync.WaitGroup
	for range goroutines {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				if err := f(int(i)); err != nil && failures.Add(1) == 1 {
					first = err
				}
			}
		})
	}
	workers.Wait()
	if first != nil {
		return fmt.Errorf("%d of %d calls failed; the first: %w", failures.Load(), n, first)
	}
	return nil
}
