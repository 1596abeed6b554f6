//go:build kubernetes && linux

package deploy

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// stayTime is well above preStopSeconds and the time that a node takes to stop.
const stayTime = 15 * time.Second

// expectToStay waits until the pod is being deleted. It then checks that the pod keeps running, and
// that messages are confirmed.
func (p pod) expectToStay(app *application) {
	t := p.in.t
	t.Helper()
	eventually(t, func() error {
		if slices.ContainsFunc(p.in.pods(), func(now pod) bool {
			return now.Metadata.UID == p.Metadata.UID && now.Metadata.DeletionTimestamp == ""
		}) {
			return fmt.Errorf("%s is not being deleted", p.Metadata.Name)
		}
		return nil
	})
	deleted := time.Now()
	eventually(t, func() error {
		if !p.running() {
			t.Fatalf("%s stopped although the majority needed it", p.Metadata.Name)
		}
		if time.Since(deleted) < stayTime {
			return errors.New("the pod may still stop")
		}
		return nil
	})
	app.publish([]string{p.Status.PodIP + ":5671"})
}

// expectGone waits for the end of pods, which takes far less than quorumWaitSeconds.
func (r release) expectGone(pods ...pod) {
	r.t.Helper()
	began := time.Now()
	eventually(r.t, func() error {
		if i := slices.IndexFunc(pods, pod.running); i >= 0 {
			return fmt.Errorf("%s is still running", pods[i].Metadata.Name)
		}
		return nil
	})
	r.t.Logf("%d pods stopped in %v", len(pods), time.Since(began).Round(time.Second))
}

// cordonable returns values with which the release's pods need a label on the node. Setting
// schedulable to false then acts as a cordon that affects no other test.
func (r release) cordonable() (values string, schedulable func(bool)) {
	schedulable = func(yes bool) { r.kubectl("label", "--overwrite", "node/node", fmt.Sprintf("%s=%v", r.ns, yes)) }
	schedulable(true)
	return "nodeSelector." + r.ns + "=true", schedulable
}

func TestUpgradeWaitsForAPendingPod(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "pending")
	values, schedulable := r.cordonable()
	r.helm("--set", values)
	nodes, _ := r.rollOut()
	app := defaultApplication(r)
	schedulable(false)
	r.kubectl("delete", "pod", "warren-0")

	r.helm("--set", values+",settings.consumer-timeout=30m")
	nodes[2].expectToStay(app)
	schedulable(true)
	r.rollOut()
	app.expectNothingLost(r.endpoints("warren", 5671)[0])
}

func TestPodsThatAreDeletedTogether(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "together")
	values, schedulable := r.cordonable()
	values += ",tls.required=true,settings.status-access=login"
	r.helm("--set", values)
	nodes, _ := r.rollOut()
	app := defaultApplication(r)

	t.Log("of two pods, one stops and one stays")
	schedulable(false)
	r.kubectl("delete", "pod", "--wait=false", "warren-1", "warren-2")
	r.expectGone(nodes[2])
	nodes[1].expectToStay(app)

	t.Log("stopped=true stops the two that the majority needs")
	r.helm("--set", values+",stopped=true")
	r.expectGone(nodes[:2]...)

	schedulable(true)
	r.helm("--set", values)
	nodes, _ = r.rollOut()
	app.expectNothingLost(r.endpoints("warren", 5671)[0])

	t.Log("so does helm uninstall, which also removes their names from DNS")
	schedulable(false)
	r.kubectl("delete", "pod", "warren-0")
	run(t, "helm", "uninstall", r.name, "--namespace", r.ns)
	r.expectGone(nodes[1:]...)
}

func TestAShortGracePeriodSkipsTheWait(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "now")
	values, schedulable := r.cordonable()
	r.helm("--set", values)
	r.rollOut()
	schedulable(false)
	r.kubectl("delete", "pod", "warren-0")
	r.kubectl("delete", "pod", "--now", "--timeout="+patience.String(), "warren-1")
}
