//go:build manual && linux

package manual

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"
)

var chaosDuration = flag.Duration("chaos", time.Minute, "how long TestArchiveUnderChaos injects faults")

// withS3 returns a workstation that runs SeaweedFS.
func withS3(t *testing.T) *host {
	h := newWorkstation(t)
	h.write("seaweedfs", readFile(t, "testdata/seaweedfs"))
	h.profile = ". ./seaweedfs\n"
	h.run("s3_start")
	return h
}

func TestRecoveryDrill(t *testing.T) {
	t.Parallel()
	drill := readPage(t, "docs/operate/disaster-recovery.md").section("A drill").code("bash")
	withS3(t).run("ARCHIVE=s3://backups/drill\n"+drill,
		"orders-restored: messages 19000\n", "the queue is back", "messages 19000, of which 0", "the cluster is back")
}

// The backlog needs a multipart upload, and the key comes from age's own program.
func TestStandbyOutlivesTheStore(t *testing.T) {
	t.Parallel()
	h := withS3(t)
	h.start("old", "warren serve --data-dir old")
	h.start("new", "warren serve --data-dir new --bind 127.0.0.2")
	h.await("warren health && warren health --http 127.0.0.2:15672")
	h.run(`age-keygen -o key
		warren declare queue orders --durable
		head -c 1000000 /dev/urandom >body
		warren publish '' orders --file body --count 45
		warren backup --to - --encrypt-to $(age-keygen -y key) | age -d -i key | warren backup verify -
		warren backup --to s3://backups/one.backup --encrypt-to $(age-keygen -y key)
		warren restore --from s3://backups/one.backup --identity-file key --queue orders --into copy`, "copy: messages 45")
	const archiver = "warren archive run --encrypt-to $(age-keygen -y key) --log-every 1s "
	h.fail(archiver+"--state-dir refused --to s3://backups/a --s3-endpoint 127.0.0.1:8333", "http://")
	h.fail("AWS_SECRET_ACCESS_KEY=wrong "+archiver+"--state-dir refused --to s3://backups/a", "signature")

	h.start("archiver", archiver+"--state-dir archiver --to s3://backups/site")
	h.await("warren archive verify s3://backups/site --identity-file key")
	h.start("standby", "warren restore --from s3://backups/site --identity-file key --servers 127.0.0.2:5670 "+
		"--standby --promote-file promote --work-dir work")
	h.await("grep following standby.err")
	h.run("kill -STOP $(<weed/pid); echo 1 >promote")
	h.await("grep 'asks for index 1,' standby.err")
	h.run(": >promote")
	h.await(`grep -oP 'promote file" index=\K\d+' standby.err | tail -1 >promote`)
	h.await("grep -x 0 standby.status && [ ! -e promote ]")
	h.run("warren get copy --servers 127.0.0.2:5670 | cmp - body")
}

// A cluster loses its majority and is recovered. Its archiver moves to another host, and then the
// site is lost. One standby follows all of that, through a proxy that cuts connections. Finally the
// second site is rebuilt from the same store.
func TestDisastersInARow(t *testing.T) {
	t.Parallel()
	h := withS3(t)
	h.write("proxy.py", readFile(t, "testdata/cutting_proxy.py"))
	h.write("disasters", readFile(t, "testdata/disasters"))
	h.start("proxy", "python3 -u proxy.py 8334 8333")
	h.await("grep listening proxy.out")
	h.run("warren archive keygen key >key.pub")
	h.profile += ". ./disasters\n"
	start := func(name, command string) {
		t.Helper()
		h.start(name, fmt.Sprintf("%s & echo $! >%s.pid; wait $!", command, name))
	}
	archiver := func(name, host string) {
		t.Helper()
		start(name, "run_archiver "+name+" "+host)
		h.await("grep 'stored a base' " + name + ".err")
	}

	for _, n := range []string{"1", "2", "3"} {
		start("n"+n, "run_node "+n+" --bootstrap-expect 3 --join 127.0.0.1,127.0.0.2,127.0.0.3")
	}
	start("n4", "run_node 4")
	h.await("ready 1 2 3 4")
	h.run("warren declare queue orders --durable; publish 1 1 2000")
	archiver("first", "1")
	start("standby", "run_standby 4")
	h.await("grep following standby.err")
	h.run("publish 1 2001 4000; consume 1 500")
	h.await("archived")

	t.Log("two of three nodes are lost")
	h.run("stop KILL n1 n2 n3; rm -r data2 data3; warren recover --data-dir data1 --yes")
	start("recovered", "run_node 1")
	h.await("ready 1")
	h.run("publish 1 4001 6000; consume 1 500")
	h.await("archived")

	t.Log("the archiver moves, with an overlap")
	archiver("second", "1")
	h.run("publish 1 6001 7000; stop TERM first; grep -x 0 first.status; publish 1 7001 9000")
	h.await("archived")

	t.Log("the site is lost")
	h.run("stop KILL second recovered; rm -r data1 first second; verify; touch promote", "valid archive")
	h.await("[ -s standby.status ]")
	h.run("grep -x 0 standby.status; cat standby.err", "messages 8000,")
	archiver("third", "4")
	h.run("consume 4 4000; publish 4 9001 10000")
	h.await("archived")

	t.Log("the second site is lost")
	h.run("stop KILL third n4; rm -r data4 third; verify", "valid archive")
	start("n5", "run_node 5")
	h.await("ready 5")
	h.run("warren restore --from $ARCHIVE --identity-file key --servers 127.0.0.5:5670", "messages 5000,", "several histories")
	h.run("consume 5 5000; cmp confirmed consumed; wc -l <consumed", "10000")
	t.Log(h.run("sort proxy.out | uniq -c", "cut a request", "cut a response"))
}

// The replay compares its hash with that in each heartbeat, audit and base. The test is not parallel,
// because warren chaos has deadlines.
func TestArchiveUnderChaos(t *testing.T) {
	h := withS3(t)
	h.extraTime = *chaosDuration
	output := h.run(fmt.Sprintf("CHAOS_SECONDS=%.0f\n%s", chaosDuration.Seconds(), readFile(t, "testdata/archive-chaos")))
	t.Log(output)
	var bases, objects int
	_, summary, _ := strings.Cut(output, "valid archive: ")
	if _, err := fmt.Sscanf(summary, "bases %d, log objects %d", &bases, &objects); err != nil || objects < int(chaosDuration.Seconds()/8) {
		t.Errorf("too little of the log was archived (%v)", err)
	}
}
