package peer

import "testing"

func TestRecoveredClusterSupersedesItsPredecessorsOnly(t *testing.T) {
	first := NewClusterID()
	id := first
	for range 120 {
		next, sibling := Record{ClusterID: id}.RecoveredClusterID(), Record{ClusterID: first, SupersededBy: id}.RecoveredClusterID()
		switch {
		case len(next) != clusterIDLen || !Supersedes(next, id) || !Supersedes(next, first) || Supersedes(id, next):
			t.Fatalf("%s must supersede %s and %s", next, id, first)
		case Supersedes(next, "not-this-origin!") || Supersedes(next, ""):
			t.Fatalf("%s supersedes an unrelated cluster", next)
		case id != first && (Supersedes(sibling, id) || Supersedes(id, sibling)):
			t.Fatalf("one of %s and %s supersedes the other", sibling, id)
		}
		id = next
	}
}

func FuzzSupersedes(f *testing.F) {
	f.Add("3fa81c07-1-9be04", "3fa81c07aa01bc22")
	f.Add("3fa81c07--------", "")
	f.Fuzz(func(t *testing.T, a, b string) {
		if Supersedes(a, a) || Supersedes(a, b) && Supersedes(b, a) {
			t.Errorf("%q and %q are not strictly ordered", a, b)
		}
		if id := (Record{ClusterID: a, SupersededBy: b}).RecoveredClusterID(); len(id) != clusterIDLen || Supersedes(a, id) {
			t.Errorf("%q is recovered as %q", a, id)
		}
	})
}
