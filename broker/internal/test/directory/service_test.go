package directory

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
)

func (f *fake) serviceClient(t *testing.T, servers ...string) *ldap.Client {
	config := fakeConfig(servers...)
	config.BindDN, config.BindPassword, config.CacheTime = "cn=warren", password, 0
	return f.client(t, config)
}

func TestRefusedServiceAccountCostsOneBind(t *testing.T) {
	for refusal, pause := range map[string]time.Duration{"wrong": time.Hour,
		"AcceptSecurityContext error, data 52e, v1db1": time.Hour, "AcceptSecurityContext error, data 775, v1db1": time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			c := f.serviceClient(t, "ldap://10ms", "ldap://11ms", "ldap://12ms")
			for range 2 { // at first, and after the password has worked
				f.locked(func() { f.refusal, f.binds = refusal, 0 })
				for _, binds := range []int{1, 0, 1, 0} {
					concurrently(100, func(i int) { expectUnavailable(t, c, fmt.Sprint("user", i), "service account") })
					f.expectBinds(t, binds)
					time.Sleep(pause / 2)
				}
				f.locked(func() { f.refusal = "" })
				within(t, time.Second, func() { concurrently(100, func(i int) { expectLogin(t, c, fmt.Sprint("user", i)) }) })
				time.Sleep(time.Second)
			}
		})
	}
}

func TestServiceAccountLeavesAFrozenServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake().serviceClient(t, "ldap://silent", "ldap://good")
		concurrently(100, func(i int) {
			time.Sleep(time.Duration(i) * 50 * time.Millisecond)
			within(t, 3*time.Second, func() { expectLogin(t, c, fmt.Sprint("user", i)) })
		})
	})
}
