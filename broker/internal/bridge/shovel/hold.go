package shovel

import "github.com/warrenmq/warren/broker/internal/internode/nodeinfo"

// HeldReason is the Status.Reason of a shovel or a federation link that a restore or a recovery holds.
const HeldReason = "held since a restore or recovery; an administrator can start all links with warren links release"

// released reports whether the job was held, and may now be replaced by one that runs. The reverse
// does not occur, because a hold begins only before a leadership serves.
func (j *job) released() bool { return j.held && !j.watch.State().LinksHeld() }

// holdProblems reports the hold on the leader. It does so even without links, because it also
// applies to new ones.
func (r *Runner) holdProblems() []nodeinfo.Problem {
	if !r.held.Load() {
		return nil
	}
	return []nodeinfo.Problem{{Summary: "all shovels and federation links are held since a restore or recovery",
		Advice: "delete those that must not take messages from their sources, then run warren links release"}}
}
