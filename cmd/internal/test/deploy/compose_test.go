//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

type composeService struct {
	Image       string
	PullPolicy  string `json:"pull_policy"`
	Build       *struct{ Context, Dockerfile string }
	Environment map[string]string
	Ports       []struct {
		HostIP    string `json:"host_ip"`
		Published string
	}
}

const composePassword = `p$ss "w0rd" #1`

// composeDirectory returns a copy of deploy/docker in which create-secrets has run.
var composeDirectory = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(scratch, "deploy", "docker")
	if err := os.CopyFS(dir, os.DirFS(repository+"/deploy/docker")); err != nil {
		return "", err
	}
	_, err := output(exec.Command(dir + "/create-secrets"))
	return dir, err
})

// compose returns a Docker Compose command in composeDirectory that has only the given variables.
func compose(t *testing.T, env []string, args ...string) *exec.Cmd {
	dir, err := composeDirectory()
	check(t, err)
	cmd := exec.Command("docker-compose", append([]string{"-f", "compose.yaml"}, args...)...)
	cmd.Dir, cmd.Env = dir, append(env, "HOME="+scratch, "DOCKER_HOST=unix://"+engineSocket)
	return cmd
}

// composeServices returns the services as Compose resolves them with the given variables.
func composeServices(t *testing.T, env ...string) map[string]composeService {
	t.Helper()
	out, err := output(compose(t, env, "config", "--format", "json"))
	check(t, err)
	var project struct{ Services map[string]composeService }
	check(t, json.Unmarshal([]byte(out), &project))
	return project.Services
}

func TestComposeHasNoBuiltInSecrets(t *testing.T) {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(repository+"/deploy/docker")))
	config := func() (string, error) {
		cmd := compose(t, nil, "config")
		cmd.Dir = dir
		return output(cmd)
	}
	_, err := config()
	wantError(t, err, "./create-secrets")

	check(t, os.WriteFile(dir+"/.env", []byte("N1_AMQP_PORT=6000"), 0o644))
	run(t, dir+"/create-secrets")
	created := run(t, "cat", dir+"/.env", dir+"/secrets/cluster")
	run(t, dir+"/create-secrets")
	if again := run(t, "cat", dir+"/.env", dir+"/secrets/cluster"); again != created {
		t.Errorf("a second run changed %q to %q", created, again)
	}
	if modes := run(t, "stat", "--format=%a", dir+"/.env", dir+"/secrets"); modes != "600\n700\n" {
		t.Errorf("other users can read the secrets: the modes are %q", modes)
	}
	out, err := config()
	check(t, err)
	if other := composeServices(t)["n1"].Environment["WARREN_DEFAULT_PASSWORD"]; len(other) < 32 || strings.Contains(out, other) {
		t.Errorf("the password %q is short, or the same in two directories", other)
	}
	if !strings.Contains(out, `published: "6000"`) {
		t.Errorf("an earlier variable in .env has no effect: %s", out)
	}
}

func TestComposeBuildsOneImage(t *testing.T) {
	builds := 0
	for name, s := range composeServices(t) {
		if s.Image != "warren" || s.PullPolicy != "never" {
			t.Errorf("%s uses the image %s with the pull policy %q", name, s.Image, s.PullPolicy)
		}
		if s.Build != nil {
			builds++
			_, err := os.Stat(filepath.Join(repository, strings.TrimPrefix(s.Build.Context, scratch), s.Build.Dockerfile))
			check(t, err)
		}
	}
	if builds != 1 {
		t.Errorf("%d services build the image", builds)
	}
}

func TestComposePublishesPorts(t *testing.T) {
	for env, want := range map[string]string{
		"": "127.0.0.1:5672 127.0.0.1:15672 127.0.0.1:5673 127.0.0.1:15673 127.0.0.1:5674 127.0.0.1:15674",
		"PUBLISH_HOST=192.0.2.1 N1_AMQP_PORT=6000 N3_HTTP_PORT=8080": "192.0.2.1:6000 192.0.2.1:15672 " +
			"192.0.2.1:5673 192.0.2.1:15673 192.0.2.1:5674 192.0.2.1:8080",
	} {
		services := composeServices(t, strings.Fields(env)...)
		var published []string
		for _, name := range slices.Sorted(maps.Keys(services)) {
			for _, p := range services[name].Ports {
				published = append(published, p.HostIP+":"+p.Published)
			}
		}
		if got := strings.Join(published, " "); got != want {
			t.Errorf("with %q, the ports are %s, want %s", env, got, want)
		}
	}
}

func TestComposeSTOMPSwitchCombinesWithMQTT(t *testing.T) {
	out, err := output(compose(t, []string{"N3_STOMP_PORT=2000", "WARREN_WEBSOCKET_ORIGINS=http://a"},
		"-f", "mqtt.yaml", "-f", "stomp.yaml", "config", "--format", "json"))
	check(t, err)
	var project struct{ Services map[string]composeService }
	check(t, json.Unmarshal([]byte(out), &project))
	for name, port := range map[string]string{"n1": "61613", "n2": "61614", "n3": "2000"} {
		if s := project.Services[name]; len(s.Ports) != 4 || !strings.Contains(fmt.Sprint(s.Ports), "{127.0.0.1 "+port+"}") ||
			s.Environment["WARREN_STOMP_ADDR"] != ":61613" || s.Environment["WARREN_MQTT_ADDR"] != ":1883" ||
			s.Environment["WARREN_WEBSOCKET_ORIGINS"] != "http://a" {
			t.Errorf("%s has the ports %v and the variables %v", name, s.Ports, s.Environment)
		}
	}
}

func TestComposeStreamSwitchAdvertisesThePublishedPorts(t *testing.T) {
	out, err := output(compose(t, []string{"N3_STREAM_PORT=2000", "STREAM_HOST=mq"},
		"-f", "stream.yaml", "config", "--format", "json"))
	check(t, err)
	var project struct{ Services map[string]composeService }
	check(t, json.Unmarshal([]byte(out), &project))
	for name, port := range map[string]string{"n1": "5552", "n2": "5553", "n3": "2000"} {
		if s := project.Services[name]; !strings.Contains(fmt.Sprint(s.Ports), "{127.0.0.1 "+port+"}") ||
			s.Environment["WARREN_STREAM_ADDR"] != ":5552" || s.Environment["WARREN_ADVERTISE_STREAM"] != "mq:"+port {
			t.Errorf("%s has the ports %v and the variables %v", name, s.Ports, s.Environment)
		}
	}
}

func TestComposeMQTTSwitch(t *testing.T) {
	out, err := output(compose(t, []string{"N3_MQTT_PORT=2000"}, "-f", "mqtt.yaml", "config", "--format", "json"))
	check(t, err)
	var project struct{ Services map[string]composeService }
	check(t, json.Unmarshal([]byte(out), &project))
	for name, port := range map[string]string{"n1": "1883", "n2": "1884", "n3": "2000"} {
		if s := project.Services[name]; len(s.Ports) != 3 || !strings.Contains(fmt.Sprint(s.Ports), "{127.0.0.1 "+port+"}") ||
			s.Environment["WARREN_MQTT_ADDR"] != ":1883" || s.Environment["WARREN_NODE_ID"] != name {
			t.Errorf("%s has the ports %v and the variables %v", name, s.Ports, s.Environment)
		}
	}
}

// composeNode is a service of the compose file, with its published ports.
type composeNode struct{ name, amqp, http string }

var composeNodes = []composeNode{
	{"n1", "127.0.0.1:5672", "127.0.0.1:15672"},
	{"n2", "127.0.0.1:5673", "127.0.0.1:15673"},
	{"n3", "127.0.0.1:5674", "127.0.0.1:15674"},
}

func (n composeNode) container() string { return "docker-" + n.name + "-1" }

func (n composeNode) exec(input string, args ...string) (string, error) {
	cmd := exec.Command("podman", append([]string{"exec", "--interactive", n.container()}, args...)...)
	cmd.Stdin = strings.NewReader(input)
	return output(cmd)
}

func (n composeNode) expectExit(t *testing.T, status string) {
	t.Helper()
	eventually(t, func() error {
		got := run(t, "podman", "inspect", "--format={{.State.Running}} {{.State.ExitCode}}", n.container())
		if got != "false "+status+"\n" {
			return fmt.Errorf("%s has not exited with status %s: %s", n.name, status, got)
		}
		return nil
	})
}

// runCompose runs a command on the compose file, to which it adds only the containers' cgroup.
func runCompose(t *testing.T, args ...string) string {
	t.Helper()
	cmd := compose(t, []string{"WARREN_DEFAULT_PASSWORD=" + composePassword}, append([]string{"-f", "-"}, args...)...)
	cmd.Stdin = strings.NewReader(fmt.Sprintf("services: {n1: &all {cgroup_parent: %s}, n2: *all, n3: *all}", engineCgroup(scratch)))
	out, err := output(cmd)
	check(t, err)
	return out
}

// composeUp stands for "up --wait". Without systemd, Podman runs health checks only on request.
func composeUp(t *testing.T, app *application) {
	t.Helper()
	runCompose(t, "up", "--detach", "--no-build")
	for _, n := range composeNodes {
		app.publish([]string{n.amqp})
		eventually(t, func() error {
			_, err := output(exec.Command("podman", "healthcheck", "run", n.container()))
			return err
		})
		if restarts := run(t, "podman", "inspect", "--format={{.RestartCount}}", n.container()); restarts != "0\n" {
			t.Fatalf("%s exited, and the engine restarted it", n.name)
		}
	}
}

func composeLeader(t *testing.T) (leader, follower composeNode) {
	t.Helper()
	eventually(t, func() error {
		status := expectMembers(t, composeNodes[0], 3)
		byState := map[string][]composeNode{}
		for _, m := range status.Members {
			i := slices.IndexFunc(composeNodes, func(n composeNode) bool { return n.name == m.ID })
			byState[m.State] = append(byState[m.State], composeNodes[i])
		}
		if len(byState["leader"]) != 1 || len(byState["follower"]) != 2 {
			return fmt.Errorf("want a leader and two followers: %+v", status)
		}
		leader, follower = byState["leader"][0], byState["follower"][0]
		return nil
	})
	return leader, follower
}

func TestComposeCluster(t *testing.T) {
	t.Parallel()
	startEngine(t)
	buildImage(t, "docker", "warren")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(runCompose(t, "logs", "--tail=15"))
		}
	})
	app := &application{t: t, user: "warren", password: composePassword}
	composeUp(t, app)
	expectLoginRequired(t, composeNodes[1])
	for _, n := range composeNodes {
		out := run(t, os.Getenv("WARREN_BINARY"), "definitions", "export", "--http", n.http, "--user", app.user, "--password", app.password)
		if !strings.Contains(out, queue) {
			t.Errorf("the management API at %s does not list the queue: %s", n.http, out)
		}
	}

	leader, follower := composeLeader(t)
	t.Log("the leader is killed:", leader.name)
	runCompose(t, "kill", leader.name)
	app.publish([]string{follower.amqp})
	app.expectNothingLost(follower.amqp)
	leader.expectExit(t, "137")

	t.Log("all containers are replaced")
	runCompose(t, "down", "--timeout=0")
	composeUp(t, app)

	t.Log("a node stops gracefully, and two volumes are lost")
	runCompose(t, "stop", "n1")
	app.publish([]string{composeNodes[1].amqp}) // a confirm now proves that n2 has every message
	composeNodes[0].expectExit(t, "0")
	runCompose(t, "down", "--timeout=0")
	runCompose(t, "run", "--rm", "n2", "recover", "--data-dir", "/data", "--yes")
	run(t, "podman", "volume", "rm", "docker_n1", "docker_n3")
	composeUp(t, app)
	expectMembers(t, composeNodes[0], 3)
	app.expectNothingLost(composeNodes[0].amqp)
}
