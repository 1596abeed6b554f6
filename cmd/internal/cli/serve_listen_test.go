package cli

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestServeWaitsForItsListenName(t *testing.T) {
	for stopAfter, want := range map[time.Duration]bool{time.Minute: true, 2 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), stopAfter)
			defer cancel()
			var logged strings.Builder
			began := time.Now()
			got := awaitListenName(ctx, "n1:5690", slog.New(slog.NewTextHandler(&logged, nil)), func(context.Context, string) ([]string, error) {
				if time.Since(began) < 5*time.Second {
					return nil, errors.New("no such host")
				}
				return []string{"10.0.0.1"}, nil
			})
			if took := time.Since(began); got != want || took != min(stopAfter, 5*time.Second) || strings.Count(logged.String(), "no such host") != 1 {
				t.Errorf("got %t after %v, want %t and one warning:\n%s", got, took, want, logged.String())
			}
		})
	}
}
