package client

import (
	"errors"
	"io"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/protocol/native"
)

// Outcomes of a probe.
var (
	errDown      = io.EOF
	errLogin     = &Error{native.AccessRefused, "ACCESS_REFUSED - login was refused"}
	errThrottled = &Error{native.Overloaded, "OVERLOADED - too many failed logins"}
	errBadTLS    = &mismatchError{text: "unknown authority"}
	errElection  = &notLeaderError{}
	errFollows0  = &notLeaderError{leader: "0"}
)

func leaderRefuses(text string) error {
	return sessionRefusal{&Error{native.NotAllowed, "NOT_ALLOWED - " + text}}
}

// round returns the outcomes of probing the addresses "0", "1" and so on.
func round(outcomes ...error) (all failedProbes) {
	for i, err := range outcomes {
		all = append(all, failedProbe{addr: strconv.Itoa(i), err: err})
	}
	return all
}

func TestWhatEndsDial(t *testing.T) {
	for name, c := range map[string]struct {
		round failedProbes
		want  error
	}{
		"refused login":             {round(errDown, errLogin), errLogin},
		"throttled login":           {round(errThrottled), errThrottled},
		"only reachable node's TLS": {round(errDown, errBadTLS), errBadTLS},
		"leader's TLS":              {round(errBadTLS, errFollows0), errBadTLS},
		"follower's TLS":            {round(errDown, errFollows0, errBadTLS), nil},
		"TLS during an election":    {round(errBadTLS, errElection), nil},
		"all down":                  {round(errDown, errDown), nil},
	} {
		if got := c.round.endsDial(); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestWhatEndsAConnection(t *testing.T) {
	const denied = "access to vhost '/' refused for user 'u'"
	for name, c := range map[string]struct {
		round failedProbes
		last  string
		ends  bool
	}{
		"all refuse":                  {round(errLogin, errLogin, errLogin), "0", true},
		"a majority refuses":          {round(errDown, errLogin, errLogin), "0", true},
		"one refuses, the rest down":  {round(errLogin, errDown, errDown), "0", false},
		"one node accepts the login":  {round(errLogin, errLogin, errElection), "0", false},
		"throttled":                   {round(errThrottled, errThrottled, errThrottled), "0", false},
		"certificates expired":        {round(errBadTLS, errBadTLS, errBadTLS), "0", false},
		"behind a load balancer":      {round(errDown, errDown, errDown, errLogin), "3", true},
		"second name of one member":   {round(errLogin, errDown, errDown, errLogin), "3", false},
		"vhost permission lost":       {round(leaderRefuses(denied), errFollows0), "0", true},
		"connection limit":            {round(leaderRefuses(denied+": connection limit (1) is reached"), errFollows0), "0", false},
		"vhost may be declared again": {round(leaderRefuses("vhost / not found")), "0", false},
		"leader accepts the login":    {round(errLogin, errLogin, leaderRefuses("vhost / not found")), "0", false},
	} {
		if err := c.round.endsConnection([]string{"0", "1", "2"}, c.last); (err != nil) != c.ends {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestRefusalsAddUpAcrossThrottledRounds(t *testing.T) {
	second := round(errThrottled, errLogin, errThrottled)
	second.keepRefusals(round(errLogin, errThrottled, errThrottled))
	if err := second.endsConnection([]string{"0", "1", "2"}, "0"); !errors.Is(err, ErrAccessRefused) {
		t.Errorf("got %v", err)
	}
}
