package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/broker/server"
)

// Nodes lose power, and return with a new password, a replaced one or none. Only the newest may work.
func TestDefaultLoginSurvivesPowerFailures(t *testing.T) {
	for seed := range uint64(testenv.Scaled(1, 5)) {
		synctest.Test(t, func(t *testing.T) { changeDefaultLogins(t, *first+seed) })
	}
}

func changeDefaultLogins(t *testing.T, seed uint64) {
	c, r := NewCluster(seed, logger()), rand.New(rand.NewPCG(seed, 0))
	passwords := []string{"first"}
	start := func(i int, password string) {
		c.Configure = func(s *server.Config) { s.Broker.DefaultPassword = password }
		noError(t, c.Start(i))
	}
	accepts := func(i int, password string) bool {
		_, err := c.Server(i).Broker().Authenticate(t.Context(), auth.Login{User: auth.Guest, Secret: password})
		return err == nil
	}
	for i := range Nodes {
		start(i, passwords[0])
	}
	defer func() {
		for _, i := range c.Up() {
			noError(t, c.Stop(i))
		}
		c.Wait()
	}()
	for round := range 4 {
		known := func(i int) bool { return len(c.Server(i).Machine().DefaultLogins()) == len(passwords) }
		if !await(time.Minute, func() bool { return known(0) && known(1) && known(2) }) {
			t.Fatalf("seed %d: not every node has exactly the %d logins", seed, len(passwords))
		}
		for i := range Nodes {
			for n, password := range slices.Concat([]string{auth.Guest}, passwords) {
				if got, want := accepts(i, password), n == len(passwords); got != want {
					t.Fatalf("seed %d: node %d accepts %q = %t after %q", seed, i, password, got, passwords)
				}
			}
		}
		victims, stale := r.Perm(Nodes)[:1+r.IntN(Nodes)], append([]string{""}, passwords...)
		for _, i := range victims {
			c.Crash(i, 0)
		}
		passwords = append(passwords, fmt.Sprint("password ", round))
		start(victims[0], passwords[len(passwords)-1])
		for _, i := range victims[1:] {
			start(i, stale[r.IntN(len(stale))])
		}
		time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
		if i := c.Leader(); i >= 0 && i != victims[0] { // perhaps while it stores the new login
			c.Crash(i, 0)
			start(i, "")
		}
	}
}
