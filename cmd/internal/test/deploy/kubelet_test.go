//go:build deploy && linux

package deploy

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// The parts of the Kubernetes API that the kubelet reads.
type (
	metadata struct {
		Name, UID  string
		Generation int
		Labels     map[string]string
	}
	pod struct {
		Metadata metadata
		Spec     struct {
			Hostname, Subdomain, RestartPolicy string
			EnableServiceLinks                 bool
			SecurityContext                    struct{ RunAsUser, RunAsGroup, FSGroup uint32 }
			Containers                         []podContainer
			Volumes                            []volume
		}
	}
	podContainer struct {
		Image         string
		Command, Args []string
		EnvFrom       []struct{ ConfigMapRef struct{ Name string } }
		Env           []struct {
			Name, Value string
			ValueFrom   struct{ FieldRef struct{ FieldPath string } }
		}
		Ports []struct {
			Name          string
			ContainerPort int
		}
		VolumeMounts                                []struct{ Name, MountPath string }
		StartupProbe, LivenessProbe, ReadinessProbe probe
	}
	probe  struct{ HTTPGet struct{ Path, Port string } }
	volume struct {
		Name                  string
		EmptyDir              *struct{}
		PersistentVolumeClaim *struct{ ClaimName string }
		Secret                *fileSource
		ConfigMap             *fileSource
		Projected             *struct {
			DefaultMode os.FileMode
			Sources     []projection
		}
	}
	projection struct{ Secret, ConfigMap *fileSource }
	fileSource struct {
		Name, SecretName string
		DefaultMode      os.FileMode
		Items            []fileItem
	}
	fileItem struct{ Key, Path string }
	service  struct {
		Spec struct {
			ClusterIP                string
			PublishNotReadyAddresses bool
			Selector                 map[string]string
			Ports                    []struct {
				Port       int
				TargetPort string
			}
		}
	}
)

// port returns the number of a named port, or 0.
func (c podContainer) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

func (s service) selects(p pod) bool {
	for label, value := range s.Spec.Selector {
		if p.Metadata.Labels[label] != value {
			return false
		}
	}
	return true
}

// A kubelet runs a release's pods, reports their readiness and publishes their DNS names. It acts
// only in sync, on the test's goroutine.
type kubelet struct {
	release
	domain  string
	running map[string]*runningPod // by name
	claims  map[string]string      // directories by the claim's UID
}

type runningPod struct {
	pod
	*container
	ready    bool
	finished bool // the pod belongs to a job that expectJob has checked
}

func newKubelet(r release, domain string) *kubelet {
	return &kubelet{r, domain, map[string]*runningPod{}, map[string]string{}}
}

// sync stops deleted pods, starts new ones and probes all. A node that exits fails the test, where a
// real kubelet would restart it.
func (k *kubelet) sync() {
	k.t.Helper()
	pods := k.pods()
	for name, p := range k.running {
		if !slices.ContainsFunc(pods, func(q pod) bool { return q.Metadata.UID == p.Metadata.UID }) {
			p.stop(syscall.SIGTERM)
			delete(k.running, name)
		}
	}
	for _, p := range pods {
		if k.running[p.Metadata.Name] == nil {
			k.running[p.Metadata.Name] = &runningPod{pod: p, container: startContainer(k.t, k.containerSpec(p))}
		}
	}
	k.publishNames()
	for _, p := range k.running {
		if p.Spec.RestartPolicy == "Never" {
			continue
		}
		if !p.running() {
			k.t.Fatalf("%s exited: %v", p.name, p.err)
		}
		c := p.Spec.Containers[0]
		if ready := p.passes(c.StartupProbe) && p.passes(c.LivenessProbe) && p.passes(c.ReadinessProbe); ready != p.ready {
			k.reportReady(p, ready)
		}
	}
}

var probeClient = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func (p *runningPod) passes(probe probe) bool {
	if probe.HTTPGet.Path == "" {
		return true
	}
	status, _, _ := proctest.Request(probeClient, http.MethodGet, fmt.Sprintf("http://%s:%d%s", p.ip,
		p.Spec.Containers[0].port(probe.HTTPGet.Port), probe.HTTPGet.Path), "")
	return status == http.StatusOK
}

// reportReady updates a pod's status. That fails if the controller has just replaced the pod.
func (k *kubelet) reportReady(p *runningPod, ready bool) {
	status := map[bool]string{true: "True", false: "False"}[ready]
	err := request(http.MethodPatch, k.path("pods/"+p.name+"/status"), object{"metadata": object{"uid": p.Metadata.UID},
		"status": object{"phase": "Running", "conditions": []object{{"type": "Ready", "status": status}}}}, nil)
	if err == nil {
		p.ready = ready
	}
}

// publishNames follows the rules of Kubernetes DNS for the pods of a headless service.
func (k *kubelet) publishNames() {
	names := map[string]string{}
	for _, p := range k.running {
		if p.Spec.Subdomain == "" {
			continue
		}
		var s service
		k.get("services/"+p.Spec.Subdomain, &s)
		if s.Spec.ClusterIP == "None" && s.selects(p.pod) && (p.ready || s.Spec.PublishNotReadyAddresses) {
			names[k.dnsName(p)] = p.ip
		}
	}
	for _, p := range k.running {
		p.setHosts(k.t, names)
	}
}

func (k *kubelet) dnsName(p *runningPod) string {
	return strings.Join([]string{p.Spec.Hostname, p.Spec.Subdomain, k.namespace, "svc", k.domain}, ".")
}

func (k *kubelet) containerSpec(p pod) containerSpec {
	c, user := p.Spec.Containers[0], p.Spec.SecurityContext
	spec := containerSpec{name: p.Metadata.Name, command: slices.Concat(c.Command, c.Args), uid: user.RunAsUser,
		gid: user.RunAsGroup, groups: []uint32{user.FSGroup}, volumes: map[string]string{}}
	for name, value := range k.environment(p) {
		spec.env = append(spec.env, name+"="+value)
	}
	for _, m := range c.VolumeMounts {
		i := slices.IndexFunc(p.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })
		spec.volumes[m.MountPath] = k.volume(p.Spec.Volumes[i], int(user.FSGroup))
	}
	return spec
}

var reference = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// environment resolves a pod's variables.
func (r release) environment(p pod) map[string]string {
	env := map[string]string{}
	for _, source := range p.Spec.Containers[0].EnvFrom {
		r.get("configmaps/"+source.ConfigMapRef.Name, &struct{ Data *map[string]string }{&env})
	}
	for _, v := range p.Spec.Containers[0].Env {
		if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			env[v.Name] = p.Metadata.Name
			continue
		}
		env[v.Name] = reference.ReplaceAllStringFunc(v.Value, func(match string) string {
			if match == "$$" {
				return "$"
			}
			return cmp.Or(env[match[2:len(match)-1]], match)
		})
	}
	return env
}

// volume returns a volume's directory. As in Kubernetes, root owns it, and fsGroup gives access.
func (k *kubelet) volume(v volume, group int) string {
	switch {
	case v.EmptyDir != nil:
		return newVolume(k.t, 0, group, 0o777|os.ModeSetgid)
	case v.Secret != nil:
		return k.fileVolume(group, v.Secret.DefaultMode, projection{Secret: v.Secret})
	case v.ConfigMap != nil:
		return k.fileVolume(group, v.ConfigMap.DefaultMode, projection{ConfigMap: v.ConfigMap})
	case v.Projected != nil:
		return k.fileVolume(group, v.Projected.DefaultMode, v.Projected.Sources...)
	}
	var claim struct{ Metadata metadata }
	k.get("persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, &claim)
	if k.claims[claim.Metadata.UID] == "" {
		dir := newVolume(k.t, 0, group, 0o775|os.ModeSetgid)
		check(k.t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700)) // as on a new ext4 file system
		k.claims[claim.Metadata.UID] = dir
	}
	return k.claims[claim.Metadata.UID]
}

// files returns the data of a Secret or a ConfigMap.
func (k *kubelet) files(p projection) map[string][]byte {
	files := map[string][]byte{}
	if p.Secret != nil {
		k.get("secrets/"+cmp.Or(p.Secret.Name, p.Secret.SecretName), &struct{ Data *map[string][]byte }{&files})
		return files
	}
	var configMap struct{ Data map[string]string }
	k.get("configmaps/"+p.ConfigMap.Name, &configMap)
	for key, text := range configMap.Data {
		files[key] = []byte(text)
	}
	return files
}

// fileVolume lays out files as the kubelet does: as symbolic links into a hidden directory.
func (k *kubelet) fileVolume(group int, mode os.FileMode, sources ...projection) string {
	dir := newVolume(k.t, 0, group, 0o755|os.ModeSetgid)
	check(k.t, os.Mkdir(filepath.Join(dir, "..data"), 0o755))
	for _, source := range sources {
		s, files := *cmp.Or(source.Secret, source.ConfigMap), k.files(source)
		if s.Items == nil {
			for key := range files {
				s.Items = append(s.Items, fileItem{key, key})
			}
		}
		for _, item := range s.Items {
			data, ok := files[item.Key]
			if !ok {
				k.t.Fatalf("%s has no key %s", cmp.Or(s.Name, s.SecretName), item.Key)
			}
			check(k.t, os.WriteFile(filepath.Join(dir, "..data", item.Path), data, mode))
			check(k.t, os.Symlink("..data/"+item.Path, filepath.Join(dir, item.Path)))
		}
	}
	return dir
}

// rollOut runs the pods until the StatefulSet is up to date and ready, and returns them in order.
// The second result is the smallest number of pods that were ready meanwhile.
func (k *kubelet) rollOut() (nodes []*container, leastReady int) {
	k.t.Helper()
	leastReady = len(k.running)
	eventually(k.t, func() error {
		set := k.statefulSet()
		k.sync()
		nodes = nil
		ready, present := 0, 0
		for _, p := range k.running {
			if p.Spec.RestartPolicy != "Never" {
				present++
			}
			if p.ready {
				ready++
			}
			if p.ready && p.Metadata.Labels["controller-revision-hash"] == set.Status.UpdateRevision {
				nodes = append(nodes, p.container)
			}
		}
		leastReady = min(leastReady, ready)
		if len(nodes) != set.Spec.Replicas || present != len(nodes) {
			return fmt.Errorf("%d of %d pods are updated and ready; events: %s", len(nodes), present, k.warnings())
		}
		return nil
	})
	slices.SortFunc(nodes, func(a, b *container) int { return strings.Compare(a.name, b.name) })
	return nodes, leastReady
}

// crash kills pods and deletes them, as when their hosts are lost.
func (k *kubelet) crash(nodes ...*container) {
	for _, c := range nodes {
		c.stop(syscall.SIGKILL)
	}
	for _, c := range nodes {
		check(k.t, request(http.MethodDelete, k.path("pods/"+c.name), nil, nil))
	}
}

// expectJob runs the pod of the next job, which must succeed and print the text.
func (k *kubelet) expectJob(text string) {
	k.t.Helper()
	var job *runningPod
	eventually(k.t, func() error {
		k.sync()
		for _, p := range k.running {
			if p.Spec.RestartPolicy == "Never" && !p.finished {
				job = p
				return nil
			}
		}
		return fmt.Errorf("no job has started; events: %s", k.warnings())
	})
	<-job.exited
	check(k.t, job.err)
	job.finished = true
	if !strings.Contains(tail(job.log), text) {
		k.t.Fatalf("%s did not print %q", job.name, text)
	}
}

// endpoints returns the addresses to which a service forwards a port.
func (k *kubelet) endpoints(name string, port int) (addresses []string) {
	k.t.Helper()
	var s service
	k.get("services/"+name, &s)
	for _, p := range k.running {
		for _, sp := range s.Spec.Ports {
			if sp.Port == port && p.ready && s.selects(p.pod) {
				addresses = append(addresses, fmt.Sprintf("%s:%d", p.ip, p.Spec.Containers[0].port(sp.TargetPort)))
			}
		}
	}
	return addresses
}
