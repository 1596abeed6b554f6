package space

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSpareNeedsAMajorityWithClearlyMoreSpace(t *testing.T) {
	full := Report{Low: true, Full: true}
	low := func(headroom uint64) Report { return Report{Low: true, Headroom: headroom} }
	for name, c := range map[string]struct {
		reports    []Report // of the voters a, b, …
		down, want string
	}{
		"single node":        {[]Report{full}, "", ""},
		"one of two":         {[]Report{full, {}}, "", ""},
		"one of three":       {[]Report{full, low(1), {}}, "", "a"},
		"one full, one down": {[]Report{full, {}, {}}, "b", ""},
		"two of three":       {[]Report{full, full, {}}, "", ""},
		"two of five":        {[]Report{full, full, {}, {}, {}}, "", "ab"},
		"filling together":   {[]Report{low(90), low(100), low(110)}, "", ""},
	} {
		var l Ledger
		var voters []string
		for i, r := range c.reports {
			voters = append(voters, string(rune('a'+i)))
			l.Record(voters[i], r)
		}
		got := ""
		for _, v := range voters {
			if l.Spare(v, voters, func(s string) bool { return s != c.down }) {
				got += v
			}
		}
		if got != c.want {
			t.Errorf("%s: %q are spare, want %q", name, got, c.want)
		}
	}
}

func TestAdmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := uint64(5000)
		d := Disk{MinFree: 800, Free: func() (uint64, uint64, error) { return free, 200, nil }}
		expect := func(what string, a Append, admitted, refusing bool) {
			t.Helper()
			if got := d.Admit(a); got != admitted || d.State().Refusing != refusing {
				t.Errorf("%s: admitted is %t in state %+v", what, got, d.State())
			}
		}
		d.Decide(Verdict{Spare: true}, 0)
		expect("ample space", Append{Total: 50, First: 50}, true, false)
		free = 0
		expect("filled at once", Append{Total: 50, First: 50}, false, true)
		<-time.After(Expiry)
		expect("no verdict", Append{Total: 150, First: 150}, true, false)
		expect("too many missed entries", Append{Total: 150, First: 50, Missed: 150}, false, false)
		expect("too large a missed entry", Append{Total: 150, First: 150, Missed: 150}, false, true)
		free = 50
		expect("the entry fits", Append{Total: 150, First: 150, Missed: 150}, true, false)
	})
}

func TestNeededNodeCatchesUpWithHalfOfWhatItHad(t *testing.T) {
	reserve := uint64(200)
	d := Disk{MinFree: 800, Free: func() (uint64, uint64, error) { return 0, reserve, nil }}
	d.Measure()
	for _, want := range []uint64{100, 50, 25} {
		for d.Admit(Append{Total: 25, First: 25, Missed: 25}) {
			reserve -= 25
		}
		if reserve != want {
			t.Fatalf("missed entries left %d bytes, want %d", reserve, want)
		}
		d.CaughtUp()
	}
}
