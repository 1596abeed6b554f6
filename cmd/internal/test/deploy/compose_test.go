//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

type composeService struct {
	Image       string
	PullPolicy  string `json:"pull_policy"`
	Build       *struct{ Context, Dockerfile string }
	Environment map[string]string
	Healthcheck struct{ Test []string }
	Volumes     []struct{ Source, Target string }
	Ports       []struct {
		HostIP    string `json:"host_ip"`
		Published string
		Target    int
	}
}

// composeServices returns the services as Compose resolves them with the given variables.
func composeServices(t *testing.T, env ...string) map[string]composeService {
	t.Helper()
	cmd := exec.Command("docker-compose", "-f", repository+"/deploy/docker/compose.yaml", "config", "--format", "json")
	cmd.Env = append(env, "HOME="+scratch)
	out, err := output(cmd)
	check(t, err)
	var project struct{ Services map[string]composeService }
	check(t, json.Unmarshal([]byte(out), &project))
	return project.Services
}

func TestComposeBuildsOneImage(t *testing.T) {
	builds := 0
	for name, s := range composeServices(t) {
		if s.Image != "warren" || s.PullPolicy != "never" {
			t.Errorf("%s uses the image %s with the pull policy %q", name, s.Image, s.PullPolicy)
		}
		if s.Build != nil {
			builds++
			_, err := os.Stat(filepath.Join(s.Build.Context, s.Build.Dockerfile))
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

// An engine runs the services of the compose file.
type engine struct {
	t        *testing.T
	services map[string]composeService
	volumes  map[string]string // directories by name
	running  map[string]*container
}

// instruction returns the argument of an instruction in the Dockerfile's last stage.
func instruction(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(repository + "/deploy/docker/Dockerfile")
	check(t, err)
	matches := regexp.MustCompile(`(?m)^`+name+` (.*)$`).FindAllStringSubmatch(string(text), -1)
	if matches == nil {
		t.Fatalf("the Dockerfile has no %s", name)
	}
	return matches[len(matches)-1][1]
}

// start starts a container of a service. args replace the image's command.
func (e *engine) start(name string, args ...string) *container {
	spec := containerSpec{name: name, env: strings.Fields(instruction(e.t, "ENV")), volumes: map[string]string{}}
	_, err := fmt.Sscanf(instruction(e.t, "USER"), "%d:%d", &spec.uid, &spec.gid)
	check(e.t, err)
	check(e.t, json.Unmarshal([]byte(instruction(e.t, "ENTRYPOINT")), &spec.command))
	if args == nil {
		check(e.t, json.Unmarshal([]byte(instruction(e.t, "CMD")), &args))
	}
	spec.command = append(spec.command, args...)
	for variable, value := range e.services[name].Environment {
		spec.env = append(spec.env, variable+"="+strings.ReplaceAll(value, "$$", "$")) // config escapes $
	}
	for _, v := range e.services[name].Volumes {
		if e.volumes[v.Source] == "" {
			e.volumes[v.Source] = newVolume(e.t, int(spec.uid), int(spec.gid), 0o755)
		}
		spec.volumes[v.Target] = e.volumes[v.Source]
	}
	return startContainer(e.t, spec)
}

// up starts the services that are not running, and waits until all pass their health checks.
func (e *engine) up() {
	e.t.Helper()
	names := map[string]string{}
	for name := range e.services {
		if c := e.running[name]; c == nil || !c.running() {
			e.running[name] = e.start(name)
		}
		names[name] = e.running[name].ip
	}
	for _, c := range e.running {
		c.setHosts(e.t, names)
	}
	for name, c := range e.running {
		eventually(e.t, func() error {
			if !c.running() {
				e.t.Fatalf("%s exited: %v", name, c.err)
			}
			_, err := c.exec("", e.services[name].Healthcheck.Test[1:]...)
			return err
		})
	}
}

func (e *engine) stop(signal os.Signal) {
	for _, c := range e.running {
		c.stop(signal)
	}
}

// published returns the addresses to which the engine forwards connections for a container port.
func (e *engine) published(port int) (addresses []string) {
	for name, s := range e.services {
		for _, p := range s.Ports {
			if p.Target == port {
				addresses = append(addresses, fmt.Sprintf("%s:%d", e.running[name].ip, port))
			}
		}
	}
	return addresses
}

func TestComposeCluster(t *testing.T) {
	t.Parallel()
	app := &application{t: t, user: "warren", password: `p$ss "w0rd" #1`}
	e := &engine{t, composeServices(t, "WARREN_DEFAULT_PASSWORD="+app.password), map[string]string{}, map[string]*container{}}
	e.up()
	expectMembers(t, e.running["n1"], 3)
	expectLoginRequired(t, e.running["n2"])
	app.publish(e.published(5672))
	for _, address := range e.published(15672) {
		if out := e.running["n1"].warren(t, "definitions", "export", "--http", address); !strings.Contains(out, queue) {
			t.Errorf("the management API at %s does not list the queue: %s", address, out)
		}
	}

	t.Log("all addresses change at once")
	e.stop(syscall.SIGKILL)
	e.up()
	app.publish(e.published(5672))

	t.Log("the addresses change one by one")
	for name := range e.services {
		e.running[name].stop(syscall.SIGTERM)
		e.up()
		app.publish(e.published(5672))
	}
	expectMembers(t, e.running["n3"], 3)
	app.expectNothingLost(e.published(5672)[0])

	t.Log("two volumes are lost")
	e.stop(syscall.SIGTERM)
	recovery := e.start("n2", "recover", "--data-dir", "/data", "--yes")
	<-recovery.exited
	check(t, recovery.err)
	delete(e.volumes, "n1")
	delete(e.volumes, "n3")
	e.up()
	expectMembers(t, e.running["n1"], 3)
	app.expectNothingLost(e.published(5672)[0])
}
