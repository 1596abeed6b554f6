package faults

import "os"

// scaled returns quick, or full if TEST_FULL is set, as it is in CI.
func scaled[T any](quick, full T) T {
	if os.Getenv("TEST_FULL") != "" {
		return full
	}
	return quick
}
