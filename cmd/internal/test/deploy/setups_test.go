//go:build deploy && linux

package deploy

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// These functions read the set-ups from the manual and from the files that Warren ships.

const (
	adminPassword = "a password of the operator"
	clusterSecret = "7d1f0c9a5be34e62a8c07f41d9b2e6537d1f0c9a5be34e62a8c07f41d9b2e653"
	tlsDirectory  = "/etc/warren/secrets"
	settingsFile  = "/etc/warren/warren.toml"
)

func shipped(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(repository, name))
	check(t, err)
	return string(text)
}

// matches returns the first group of each match, of which there must be one at least.
func matches(t *testing.T, text, pattern string) (groups []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		groups = append(groups, match[1])
	}
	if groups == nil {
		t.Fatalf("nothing matches %s in:\n%s", pattern, text)
	}
	return groups
}

func variables(assignments ...string) map[string]string {
	env := map[string]string{}
	for _, assignment := range assignments {
		if name, value, ok := strings.Cut(assignment, "="); ok {
			env[name] = value
		}
	}
	return env
}

// A builder returns the machines of a set-up.
type builder func(*testing.T) []machine

// with adds variables, and the files that the usual ones name.
func (b builder) with(assignments ...string) builder {
	return func(t *testing.T) []machine {
		machines := b(t)
		for _, m := range machines {
			maps.Copy(m.env, variables(assignments...))
			m.files["/password"], m.files["/secret"] = adminPassword, clusterSecret
		}
		return machines
	}
}

// withTLS gives the machines what warren tls init creates, without naming it in a setting.
func (b builder) withTLS() builder {
	return func(t *testing.T) []machine {
		machines, dir := b(t), filepath.Join(t.TempDir(), "tls")
		args := []string{"tls", "init", "--dir", dir}
		for i, m := range machines {
			args = append(args, m.name+"="+ipOf(i))
		}
		run(t, proctest.Binary(t), args...)
		for _, m := range machines {
			files, err := filepath.Glob(filepath.Join(dir, m.name, "*"))
			check(t, err)
			for _, file := range files {
				text, err := os.ReadFile(file)
				check(t, err)
				m.files[tlsDirectory+"/"+filepath.Base(file)] = string(text)
			}
		}
		return machines
	}
}

func (b builder) without(setting string) builder {
	return func(t *testing.T) []machine {
		machines := b(t)
		for i, m := range machines {
			machines[i], _ = m.without(setting)
		}
		return machines
	}
}

// withOAuth makes the nodes trust an issuer's key.
func (b builder) withOAuth() builder {
	return func(t *testing.T) []machine {
		public, _, err := ed25519.GenerateKey(nil)
		check(t, err)
		der, err := x509.MarshalPKIXPublicKey(public)
		check(t, err)
		machines := b.with("WARREN_OAUTH_KEYS=/issuer.pem", "WARREN_OAUTH_AUDIENCE=warren")(t)
		for _, m := range machines {
			m.files["/issuer.pem"] = string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
		}
		return machines
	}
}

func newMachine(name string, command ...string) machine {
	return machine{name: name, command: command, env: map[string]string{}, files: map[string]string{}}
}

func oneNode(flags ...string) builder {
	return func(*testing.T) []machine {
		return []machine{newMachine("n1", append([]string{"/warren", "serve"}, flags...)...)}
	}
}

// threeHosts has the settings at the top of the reference.
func threeHosts(t *testing.T) (machines []machine) {
	settings := matches(t, shipped(t, "docs/reference/configuration.md"), "(?s)```toml\n(.*?)```")[0]
	for i := range 3 {
		m := newMachine(fmt.Sprint("n", i+1), "/warren", "serve", "--config", settingsFile)
		m.files[settingsFile] = strings.NewReplacer(`"n1"`, `"`+m.name+`"`, `bind = "10.0.0.1"`, `bind = "`+ipOf(i)+`"`,
			"10.0.0.", "10.77.0.").Replace(settings)
		for _, file := range regexp.MustCompile(`(?m)^(cluster-secret|default-password)-file = "(.*?)"`).FindAllStringSubmatch(settings, -1) {
			m.files[path.Join("/", file[2])] = map[string]string{"cluster-secret": clusterSecret, "default-password": adminPassword}[file[1]]
		}
		machines = append(machines, m)
	}
	return machines
}

// service returns a machine that runs a systemd unit.
func service(t *testing.T, name, unitFile string) machine {
	unit := shipped(t, unitFile)
	m := newMachine(name, strings.Fields(matches(t, unit, `(?m)^ExecStart=(.*)$`)[0])...)
	for line := range strings.Lines(unit) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); key {
		case "Environment":
			maps.Copy(m.env, variables(value))
		case "StateDirectory":
			m.env["STATE_DIRECTORY"] = "/var/lib/" + value
		case "WorkingDirectory":
			m.env["HOME"], m.files[value+"/.keep"] = value, ""
		}
	}
	return m
}

func packagedNode(t *testing.T, name string) machine {
	m := service(t, name, "deploy/systemd/warren.service")
	m.files[settingsFile] = shipped(t, "deploy/deb/warren.toml")
	for line := range strings.Lines(shipped(t, "deploy/deb/warren.env")) {
		if !strings.HasPrefix(line, "#") {
			maps.Copy(m.env, variables(strings.TrimSpace(line)))
		}
	}
	return m
}

func debianPackage(t *testing.T) []machine { return []machine{packagedNode(t, "n1")} }

// production has the package with the settings of the production guide.
func production(t *testing.T) (machines []machine) {
	settings := matches(t, shipped(t, "docs/start/production.md"), `(?s)cat >`+settingsFile+`' <<END\n(.*?\n)END\n`)[0]
	for i := range 3 {
		m := packagedNode(t, fmt.Sprint("n", i+1))
		m.files[settingsFile] = strings.NewReplacer("$name", m.name, "$host", ipOf(i),
			"$N1", ipOf(0), "$N2", ipOf(1), "$N3", ipOf(2)).Replace(settings)
		m.files[tlsDirectory+"/admin.password"] = adminPassword
		machines = append(machines, m)
	}
	return machines
}

func rabbitMQPackage(t *testing.T) []machine {
	return []machine{service(t, "mq1", "deploy/rabbitmq/rabbitmq-server.service")}
}

// container returns a machine with the variables of an image, and the files that its Dockerfile prints.
func container(t *testing.T, image, name string) machine {
	dockerfile := strings.ReplaceAll(shipped(t, "deploy/"+image+"/Dockerfile"), "\\\n", " ")
	m := newMachine(name, "/warren", "serve")
	if image == "rabbitmq" {
		m.command = []string{"/usr/local/bin/rabbitmq-server"}
	}
	m.env = variables(strings.Fields(strings.Join(matches(t, dockerfile, `(?m)^ENV (.*)$`), " "))...)
	m.files[matches(t, dockerfile, `(?m)^VOLUME (.*)$`)[0]+"/.keep"] = ""
	for _, echo := range regexp.MustCompile(`echo '(.*?)' >(\S+)`).FindAllStringSubmatch(dockerfile, -1) {
		m.files[echo[2]] = echo[1] + "\n"
	}
	return m
}

func rabbitMQImage(t *testing.T) []machine { return []machine{container(t, "rabbitmq", "mq1")} }

// dockerRun has the variables of the manual's command for one container.
func dockerRun(t *testing.T) []machine {
	command := matches(t, shipped(t, "docs/operate/containers.md"), "(?s)\ndocker run (.*?)```")[0]
	m := container(t, "docker", "n1")
	maps.Copy(m.env, variables(matches(t, strings.Replace(command, "WARREN_DEFAULT_PASSWORD", "WARREN_DEFAULT_PASSWORD=x", 1), `-e (\S+)`)...))
	m.env["WARREN_DEFAULT_PASSWORD"] = adminPassword
	return []machine{m}
}

// composed returns the services that a command of Compose resolves.
func composed(t *testing.T, image string, config *exec.Cmd) (machines []machine) {
	out, err := output(config)
	check(t, err)
	var project struct {
		Services map[string]struct {
			Hostname         string
			Environment      map[string]string
			Volumes, Secrets []struct{ Type, Source, Target string }
		}
		Secrets map[string]struct{ File string }
	}
	check(t, json.Unmarshal([]byte(out), &project))
	for _, name := range slices.Sorted(maps.Keys(project.Services)) {
		s := project.Services[name]
		m := container(t, image, s.Hostname)
		maps.Copy(m.env, s.Environment)
		mount := func(file, target string) {
			text, err := os.ReadFile(file)
			check(t, err)
			m.files[target] = string(text)
		}
		for _, volume := range s.Volumes {
			if volume.Type == "bind" {
				mount(volume.Source, volume.Target)
			}
		}
		for _, secret := range s.Secrets {
			mount(project.Secrets[secret.Source].File, "/run/secrets/"+secret.Source)
		}
		machines = append(machines, m)
	}
	return machines
}

func composeCluster(flags ...string) builder {
	return func(t *testing.T) []machine {
		return composed(t, "docker", compose(t, []string{"WARREN_DEFAULT_PASSWORD=" + adminPassword},
			slices.Concat(flags, []string{"config", "--format", "json"})...))
	}
}

func rabbitMQCluster(t *testing.T) []machine {
	return composed(t, "rabbitmq", exec.Command("docker-compose", "-f", "testdata/rabbitmq-cluster/compose.yaml", "config", "--format", "json"))
}

// A manifest has the fields of the chart's objects from which the kubelet builds a container.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas    int
		ServiceName string `yaml:"serviceName"`
		Template    struct {
			Spec struct {
				Containers []struct {
					Command, Args []string
					Env           []struct{ Name, Value string }
					EnvFrom       []struct {
						Ref struct{ Name string } `yaml:"configMapRef"`
					} `yaml:"envFrom"`
					Mounts []struct {
						Name string
						Path string `yaml:"mountPath"`
					} `yaml:"volumeMounts"`
				}
				Volumes []struct {
					Name      string
					Secret    secretSource
					Projected struct {
						Sources []struct{ Secret secretSource }
					}
				}
			}
		}
	}
}

type secretSource struct {
	Name       string
	SecretName string `yaml:"secretName"`
	Items      []struct{ Key, Path string }
}

// files returns the contents of a mounted Secret by their relative paths.
func (s secretSource) files(t *testing.T, objects map[string]manifest) map[string]string {
	all, chosen := map[string]string{}, map[string]string{}
	for key, encoded := range objects["Secret/"+s.Name+s.SecretName].Data {
		text, err := base64.StdEncoding.DecodeString(encoded)
		check(t, err)
		all[key] = string(text)
	}
	if s.Items == nil {
		return all
	}
	for _, item := range s.Items {
		chosen[item.Path] = all[item.Key]
	}
	return chosen
}

func manifests(t *testing.T, flags ...string) map[string]manifest {
	out, err := template(append(flags, "--namespace=default", "--skip-tests")...)
	check(t, err)
	objects := map[string]manifest{}
	for decoder := yaml.NewDecoder(strings.NewReader(out)); ; {
		var object manifest
		if err = decoder.Decode(&object); err == io.EOF {
			return objects
		}
		check(t, err)
		objects[object.Kind+"/"+object.Metadata.Name] = object
	}
}

func chartPods(values string) builder {
	return func(t *testing.T) []machine {
		return podsOf(t, manifests(t, "--set", values, "--set", "auth.password="+adminPassword))
	}
}

func podsOf(t *testing.T, objects map[string]manifest) (machines []machine) {
	set := objects["StatefulSet/warren"].Spec
	c := set.Template.Spec.Containers[0]
	for i := range set.Replicas {
		pod := fmt.Sprint("warren-", i)
		m := container(t, "docker", pod+"."+set.ServiceName+".default.svc.cluster.local")
		m.command = slices.Concat(c.Command, c.Args)
		for _, source := range c.EnvFrom {
			maps.Copy(m.env, objects["ConfigMap/"+source.Ref.Name].Data)
		}
		for _, variable := range c.Env {
			m.env[variable.Name] = strings.ReplaceAll(variable.Value, "$(WARREN_NODE_ID)", pod)
		}
		m.env["WARREN_NODE_ID"] = pod
		paths := map[string]string{}
		for _, mount := range c.Mounts {
			paths[mount.Name] = mount.Path
		}
		for _, volume := range set.Template.Spec.Volumes {
			files := volume.Secret.files(t, objects)
			for _, source := range volume.Projected.Sources {
				maps.Copy(files, source.Secret.files(t, objects))
			}
			for name, text := range files {
				m.files[paths[volume.Name]+"/"+name] = text
			}
		}
		machines = append(machines, m)
	}
	return machines
}
