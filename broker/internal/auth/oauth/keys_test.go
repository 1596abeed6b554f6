package oauth

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
)

const latency = 10 * time.Millisecond

// scenario is a verifier that reaches its issuer without a network, in virtual time.
type scenario struct {
	*oauthtest.Issuer
	v        *Verifier
	hung     atomic.Bool // the issuer never answers
	attempts atomic.Int64
}

func inVirtualTime(t *testing.T, test func(*testing.T, *scenario)) {
	s := &scenario{Issuer: oauthtest.New(t)}
	synctest.Test(t, func(t *testing.T) {
		s.v = newVerifier(t, configFor(s.Issuer))
		s.v.keys.fetch = s.fetch
		test(t, s)
	})
}

func (s *scenario) fetch(ctx context.Context) (p published, err error) {
	s.attempts.Add(1)
	response := httptest.NewRecorder()
	s.ServeHTTP(response, httptest.NewRequest(http.MethodGet, s.JWKSURL, nil))
	if s.hung.Load() {
		<-ctx.Done()
	}
	select {
	case <-ctx.Done():
		return p, ctx.Err()
	case <-time.After(latency):
		p.Keys, err = parseKeys(response.Body.Bytes())
		return p, err
	}
}

func (s *scenario) expectAfter(t *testing.T, wait time.Duration, raw string, want error) {
	t.Helper()
	start := time.Now()
	if _, err := s.v.Verify(t.Context(), raw); !errors.Is(err, want) || time.Since(start) != wait {
		t.Errorf("got %v after %v, want %v after %v", err, time.Since(start), want, wait)
	}
}

func TestNewKeyWaitsForTheNextFetch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		old := s.Token("bob")
		s.expectAfter(t, latency, old, nil)
		s.Rotate()
		s.expectAfter(t, fetchInterval+latency, s.Token("bob"), nil)
		s.expectAfter(t, 0, old, nil)
	})
}

func TestKeyPublishedDuringAFetchIsAccepted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		var clients sync.WaitGroup
		clients.Go(func() { s.expectAfter(t, latency, s.Token("bob"), nil) })
		synctest.Wait()
		s.Rotate()
		s.expectAfter(t, latency+fetchInterval+latency, s.Token("bob"), nil)
		clients.Wait()
	})
}

func TestRotationWithoutKeyIDs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		expect(t, s.v, s.Token("bob"), nil)
		key := oauthtest.NewKey(t)
		key.KeyID = ""
		expect(t, s.v, oauthtest.Sign(t, key, s.Claims("bob")), ErrSignature)
		s.Publish(key)
		expect(t, s.v, s.Token("bob"), nil)
	})
}

func TestForgedKeyIDsShareFetchesAndAreRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		valid := s.Token("bob")
		expect(t, s.v, valid, nil)
		var clients sync.WaitGroup
		for range 100 {
			forged := oauthtest.Sign(t, oauthtest.NewKey(t), s.Claims("eve"))
			clients.Go(func() {
				if _, err := s.v.Verify(t.Context(), forged); !errors.Is(err, ErrUnknownKey) {
					t.Errorf("got %v", err)
				}
			})
			time.Sleep(5 * fetchInterval / 100)
			s.expectAfter(t, 0, valid, nil)
		}
		clients.Wait()
		if n := s.attempts.Load(); n != 1+5 {
			t.Errorf("%d fetches in 5 intervals", n)
		}
	})
}

func TestWithdrawnKeyIsRefusedForAllConcurrentLogins(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		old := s.Token("bob")
		expect(t, s.v, old, nil)
		s.Rotate()
		s.WithdrawOldKeys()
		time.Sleep(maxKeyAge)
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() {
				if _, err := s.v.Verify(t.Context(), old); !errors.Is(err, ErrUnknownKey) {
					t.Errorf("got %v", err)
				}
			})
		}
		clients.Wait()
		s.expectAfter(t, 0, s.Token("bob"), nil)
	})
}

func TestIssuerDownAtStart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		s.SetDown(true)
		s.expectAfter(t, latency, s.Token("bob"), ErrUnavailable)
		s.expectAfter(t, 0, s.Token("bob"), ErrUnavailable)
		s.expectAfter(t, 0, s.TokenUntil(time.Now(), "bob"), ErrExpired)
		s.SetDown(false)
		time.Sleep(fetchInterval)
		s.expectAfter(t, latency, s.Token("bob"), nil)
	})
}

func TestCachedKeysOutlastAHungIssuer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		old := s.Token("bob")
		expect(t, s.v, old, nil)
		s.hung.Store(true)
		time.Sleep(maxKeyAge)
		s.expectAfter(t, fetchTimeout, old, nil)
		s.expectAfter(t, 0, s.Token("ann"), nil)
		s.Rotate()
		s.WithdrawOldKeys()
		s.expectAfter(t, 0, s.Token("bob"), ErrUnavailable)

		time.Sleep(retryInterval)
		var retry sync.WaitGroup
		retry.Go(func() { s.expectAfter(t, fetchTimeout, old, nil) })
		synctest.Wait()
		s.expectAfter(t, 0, old, nil)
		retry.Wait()

		s.hung.Store(false)
		time.Sleep(retryInterval)
		expect(t, s.v, old, ErrUnknownKey)
	})
}

func TestCancellationEndsAWaitButNotAFetch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		verify := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), latency/2)
			defer cancel()
			_, err := s.v.Verify(ctx, s.Token("bob"))
			return err
		}
		if err := verify(); err != nil {
			t.Errorf("while fetching: %v", err)
		}
		s.Rotate()
		if err := verify(); !errors.Is(err, ErrUnavailable) || s.attempts.Load() != 1 {
			t.Errorf("while waiting: %v, after %d fetches", err, s.attempts.Load())
		}
	})
}

func TestCachedTokenExpires(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		raw := s.TokenUntil(time.Now().Add(time.Minute), "bob")
		time.Sleep(time.Until(expect(t, s.v, raw, nil).Expires) - 1)
		expect(t, s.v, raw, nil)
		time.Sleep(time.Nanosecond)
		expect(t, s.v, raw, ErrExpired)
	})
}

func TestBackgroundFetchesSpareLoginsTheWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *scenario) {
		s.SetDown(true)
		go s.v.Run(t.Context())
		time.Sleep(time.Second)
		if s.v.Problem() == nil {
			t.Error("the failure at the start is not reported")
		}
		s.SetDown(false)
		for _, wait := range []time.Duration{retryInterval, maxKeyAge, maxKeyAge} {
			s.Rotate()
			time.Sleep(wait)
			s.expectAfter(t, 0, s.Token("bob"), nil)
		}
		if err := s.v.Problem(); err != nil {
			t.Error(err)
		}
	})
}
