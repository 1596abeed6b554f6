package server

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/httpapi"
)

func TestDiagnosticsAreCollectedOncePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var collections uint64
		get := cacheDiagnostics(func(ctx context.Context) []httpapi.Diagnostics {
			<-ctx.Done() // a member does not answer
			collections++
			return []httpapi.Diagnostics{{Syncs: collections}}
		})
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() { get(t.Context()) })
		}
		callers.Wait()
		<-time.After(diagnosticsAge)
		if got := get(t.Context())[0].Syncs; got != 2 {
			t.Errorf("the figures were collected %d times, want 2", got)
		}
	})
}

func TestDifferentOAuthSettingsAreNoticed(t *testing.T) {
	differs := func(o OAuth) bool {
		return differentSettings(accessDigests(new(broker.Config), OAuth{ScopePrefix: new("")}, LDAP{}), accessDigests(new(broker.Config), o, LDAP{})) != nil
	}
	if !differs(OAuth{ScopePrefix: new(""), StoredPermissions: true}) || differs(OAuth{ScopePrefix: new(""), CAFile: "ca.pem"}) {
		t.Error("the source of permissions must count, and a path must not")
	}
}

func TestDifferentLDAPSettingsAreNoticed(t *testing.T) {
	digest := func(l LDAP) uint16 { return accessDigests(new(broker.Config), OAuth{}, l)["--ldap-*"] }
	if digest(LDAP{}) == digest(LDAP{NestedGroups: true}) || digest(LDAP{}) != digest(LDAP{BindPassword: "secret", Servers: []string{"a"}}) {
		t.Error("the groups must count, and the servers and the password must not")
	}
}
