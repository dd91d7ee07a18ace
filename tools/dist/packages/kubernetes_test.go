package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"k8s.io/apimachinery/pkg/util/intstr"

	"farm/tools/dist/internal/testcmd"
)

const manifestFile = testcmd.Checkout + "/packaging/kubernetes/farm.yaml"

type kubeObjects struct {
	set            apps.StatefulSet
	peers, clients core.Service
	budget         policy.PodDisruptionBudget
}

// decodeObjects decodes the manifests with the strict decoder of the API server.
func decodeObjects(text string) (*kubeObjects, error) {
	scheme := runtime.NewScheme()
	if err := errors.Join(apps.AddToScheme(scheme), core.AddToScheme(scheme), policy.AddToScheme(scheme)); err != nil {
		return nil, err
	}
	decoder := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	var k kubeObjects
	objects, documents := []runtime.Object{&k.set, &k.peers, &k.clients, &k.budget}, strings.Split(text, "\n---\n")
	if len(documents) != len(objects) {
		return nil, fmt.Errorf("%d documents, want %d", len(documents), len(objects))
	}
	for i, want := range objects {
		if got, _, err := decoder.Decode([]byte(documents[i]), nil, want); err != nil {
			return nil, err
		} else if got != want {
			return nil, fmt.Errorf("document %d is a %T, want %T", i, got, want)
		}
	}
	return &k, nil
}

func readObjects(t *testing.T) *kubeObjects {
	k, err := decodeObjects(testcmd.Read(t, manifestFile))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func (k *kubeObjects) container() core.Container { return k.set.Spec.Template.Spec.Containers[0] }

// port returns the number of a named port of the container, or 0.
func (k *kubeObjects) port(name intstr.IntOrString) int32 {
	for _, p := range k.container().Ports {
		if p.Name == name.StrVal {
			return p.ContainerPort
		}
	}
	return 0
}

func TestKubernetesDecodingIsStrict(t *testing.T) {
	for right, wrong := range map[string]string{
		"livenessProbe": "livenessprobe", "policy/v1": "policy/v1beta1", `value: "3"`: "value: 3", "20Gi": "20GB", "replicas: 3": "replicas: 3\n  replicas: 3",
	} {
		if _, err := decodeObjects(strings.Replace(testcmd.Read(t, manifestFile), right, wrong, 1)); err == nil {
			t.Errorf("%q is accepted", wrong)
		}
	}
}

func TestKubernetesRequestsMemoryForAllSlots(t *testing.T) {
	c := readObjects(t).container()
	at := slices.IndexFunc(c.Env, func(v core.EnvVar) bool { return v.Name == "FARM_NODE_SLOTS" })
	if at < 0 {
		t.Fatal("the number of slots depends on the machine")
	}
	slots, err := strconv.ParseInt(c.Env[at].Value, 10, 64)
	if requested := c.Resources.Requests.Memory(); err != nil || requested.Value() < (1+slots)<<30 || !c.Resources.Limits.Memory().IsZero() {
		t.Errorf("%d slots (%v) have the resources %v", slots, err, &c.Resources)
	}
}

func TestKubernetesObjectsFitTogether(t *testing.T) {
	k := readObjects(t)
	set, pod := k.set.Spec, k.set.Spec.Template
	for rule, holds := range map[string]bool{
		"pods start together":           set.PodManagementPolicy == apps.ParallelPodManagement,
		"pods have names":               set.ServiceName == k.peers.Name && k.peers.Spec.ClusterIP == core.ClusterIPNone,
		"only nodes find unready pods":  k.peers.Spec.PublishNotReadyAddresses && !k.clients.Spec.PublishNotReadyAddresses,
		"clients reach the HTTP port":   slices.ContainsFunc(k.clients.Spec.Ports, func(p core.ServicePort) bool { return p.TargetPort.StrVal == "http" }),
		"certificates name the service": k.clients.Name == "farm",
		"evictions leave a majority":    2*k.budget.Spec.MaxUnavailable.IntVal < *set.Replicas,
		"pods have the image's user":    *pod.Spec.SecurityContext.RunAsUser == imageUser,
	} {
		if !holds {
			t.Errorf("broken rule: %s", rule)
		}
	}
	for _, selector := range []labels.Set{set.Selector.MatchLabels, k.peers.Spec.Selector, k.clients.Spec.Selector, k.budget.Spec.Selector.MatchLabels} {
		if len(selector) == 0 || !selector.AsSelector().Matches(labels.Set(pod.Labels)) {
			t.Errorf("%q does not select the pods", selector)
		}
	}
	for _, p := range slices.Concat(k.peers.Spec.Ports, k.clients.Spec.Ports) {
		if k.port(p.TargetPort) != p.Port {
			t.Errorf("the container lacks the port %v", p)
		}
	}
	for _, m := range k.container().VolumeMounts {
		if m.Name != set.VolumeClaimTemplates[0].Name && !slices.ContainsFunc(pod.Spec.Volumes, func(v core.Volume) bool { return v.Name == m.Name }) {
			t.Errorf("there is no volume %s", m.Name)
		}
	}
}

// localPod is a pod as a process of this machine.
type localPod struct {
	name      string
	root      string           // folder with its volumes
	addresses map[int32]string // by the port of the container
}

// environment returns the variables of a pod, with the paths and addresses of this machine.
func (k *kubeObjects) environment(t *testing.T, pod localPod, byHost map[string]localPod) (env []string) {
	localAddress := func(address string) string {
		host, port, _ := strings.Cut(address, ":")
		target := byHost[host]
		if host == "" || host == "127.0.0.1" {
			target = pod
		}
		number, _ := strconv.Atoi(port)
		if target.addresses[int32(number)] == "" {
			t.Fatalf("no pod has the address %s", address)
		}
		return target.addresses[int32(number)]
	}
	var references []string
	for _, v := range k.container().Env {
		value := strings.NewReplacer(references...).Replace(v.Value)
		if v.ValueFrom != nil {
			value = map[string]string{"metadata.name": pod.name, "metadata.namespace": "test"}[v.ValueFrom.FieldRef.FieldPath]
		}
		references = append(references, "$("+v.Name+")", value)
		if strings.HasPrefix(value, "/") {
			if !slices.ContainsFunc(k.container().VolumeMounts, func(m core.VolumeMount) bool { return strings.HasPrefix(value, m.MountPath+"/") }) {
				t.Fatalf("%s is in no volume", value)
			}
			value = pod.root + value
		}
		env = append(env, v.Name+"="+regexp.MustCompile(`[^,]*:\d+`).ReplaceAllStringFunc(value, localAddress))
	}
	return env
}

func TestKubernetesPodsFormAFarm(t *testing.T) {
	k, farm := readObjects(t), unpacked(t, "farm")
	container, secret := k.container(), testcmd.Run(t, "", farm, "secret", "create", "-")
	pods, byHost := make([]localPod, *k.set.Spec.Replicas), map[string]localPod{}
	free := freeAddresses(len(pods) * len(container.Ports))
	for i := range pods {
		pod := localPod{fmt.Sprint(k.set.Name, "-", i), t.TempDir(), map[int32]string{}}
		for _, p := range container.Ports {
			pod.addresses[p.ContainerPort], free = free[0], free[1:]
		}
		testcmd.Write(t, pod.root+"/etc/farm/farm.secret", secret)
		pods[i], byHost[pod.name+"."+k.peers.Name+".test.svc"] = pod, pod
	}
	command := func(pod localPod, args ...string) *exec.Cmd {
		cmd := exec.Command(farm, args...)
		cmd.Env = k.environment(t, pod, byHost)
		return cmd
	}
	probe := func(pod localPod, p *core.Probe, status int) {
		awaitStatus(t, "http://"+pod.addresses[k.port(p.HTTPGet.Port)]+p.HTTPGet.Path, status)
	}
	stops := make([]func(), len(pods))
	for i, pod := range pods {
		testcmd.Output(t, command(pod, append(container.Args, "--check")...))
		stops[i] = start(t, command(pod, container.Args...))
		probe(pod, container.StartupProbe, http.StatusOK)
		probe(pod, container.LivenessProbe, http.StatusOK)
		if i == 0 {
			probe(pod, container.ReadinessProbe, http.StatusServiceUnavailable)
		}
	}
	for _, pod := range pods {
		probe(pod, container.ReadinessProbe, http.StatusOK)
	}

	// The last pod loses its volume, and returns with the same name.
	last := pods[len(pods)-1]
	stops[len(pods)-1]()
	os.RemoveAll(last.root + "/var")
	testcmd.Output(t, command(pods[0], "node", "remove", "--force", last.name))
	stops[len(pods)-1] = start(t, command(last, container.Args...))
	probe(last, container.ReadinessProbe, http.StatusOK)
	testcmd.Contains(t, testcmd.Output(t, command(last, "node", "list", "-o", "{{.id}}")), "farm-0", "farm-1", "farm-2")

	// All pods but the first lose their volumes. The Job runs on that volume, and all pods start
	// again.
	testcmd.Output(t, command(pods[0], "set", "shop", "total", "42"))
	probe(pods[0], container.ReadinessProbe, http.StatusOK) // it has applied the change
	for _, stop := range stops {
		stop()
	}
	for _, pod := range pods[1:] {
		os.RemoveAll(pod.root + "/var")
	}
	testcmd.Run(t, "", farm, k.recoverArgs(t, pods[0])...)
	startAll := func() {
		for i, pod := range pods {
			stops[i] = start(t, command(pod, container.Args...))
		}
		for _, pod := range pods {
			probe(pod, container.ReadinessProbe, http.StatusOK)
		}
		testcmd.Contains(t, testcmd.Output(t, command(last, "get", "shop", "total")), "42")
	}
	startAll()

	// All pods stop, as after a panic. The Job saves their volumes, and they start in the restored
	// folder.
	for _, stop := range stops {
		stop()
	}
	for _, args := range k.salvageCommands(t, pods) {
		testcmd.Run(t, "", farm, args...)
	}
	env := k.container().Env
	env[slices.IndexFunc(env, func(v core.EnvVar) bool { return v.Name == "FARM_NODE_DATA" })].Value = "/var/lib/farm/restored"
	startAll()
	testcmd.Output(t, command(last, "restore", "--unpause"))
}

// readJob returns the pod of a Job, and checks that it can use the volumes of the nodes.
func (k *kubeObjects) readJob(t *testing.T, file string) core.PodSpec {
	var job batch.Job
	scheme := runtime.NewScheme()
	if err := batch.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	decoder := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	if _, _, err := decoder.Decode([]byte(testcmd.Read(t, unpacked(t, "packaging/kubernetes/"+file))), nil, &job); err != nil {
		t.Fatal(err)
	}
	pod := job.Spec.Template
	if !reflect.DeepEqual(pod.Spec.SecurityContext, k.set.Spec.Template.Spec.SecurityContext) {
		t.Errorf("the Job of %s has another user than the nodes", file)
	}
	if labels.Set(k.peers.Spec.Selector).AsSelector().Matches(labels.Set(pod.Labels)) {
		t.Errorf("the Job of %s counts as a node", file)
	}
	return pod.Spec
}

// salvageCommands returns the arguments of the containers in salvage.yaml, with the paths of this
// machine.
func (k *kubeObjects) salvageCommands(t *testing.T, pods []localPod) (commands [][]string) {
	job := k.readJob(t, "salvage.yaml")
	folders := map[string]string{} // by the name of a volume
	for _, volume := range job.Volumes {
		for _, pod := range pods {
			if claim := volume.PersistentVolumeClaim; claim != nil && claim.ClaimName == k.set.Spec.VolumeClaimTemplates[0].Name+"-"+pod.name {
				folders[volume.Name] = pod.root + k.container().VolumeMounts[0].MountPath
			}
		}
	}
	if len(folders) != len(pods) {
		t.Fatalf("the Job has only the volumes %v", folders)
	}
	for _, container := range slices.Concat(job.InitContainers, job.Containers) {
		args := slices.Clone(container.Args)
		for i, arg := range args {
			at := slices.IndexFunc(container.VolumeMounts, func(m core.VolumeMount) bool { return strings.HasPrefix(arg, m.MountPath+"/") })
			if at >= 0 {
				mount := container.VolumeMounts[at]
				args[i] = folders[mount.Name] + strings.TrimPrefix(arg, mount.MountPath)
			} else if strings.HasPrefix(arg, "/") {
				t.Fatalf("%s is in no volume", arg)
			}
		}
		commands = append(commands, args)
	}
	return commands
}

// recoverArgs checks that the Job of recover.yaml fits a pod, and returns its arguments with the
// paths of this machine.
func (k *kubeObjects) recoverArgs(t *testing.T, remaining localPod) (args []string) {
	job := k.readJob(t, "recover.yaml")
	container := job.Containers[0]
	for rule, holds := range map[string]bool{
		"the Job has the volume of the pod": job.Volumes[0].PersistentVolumeClaim.ClaimName == k.set.Spec.VolumeClaimTemplates[0].Name+"-"+remaining.name,
		"the volume has the same path":      reflect.DeepEqual(container.VolumeMounts[0], k.container().VolumeMounts[0]),
	} {
		if !holds {
			t.Errorf("broken rule: %s", rule)
		}
	}
	for _, arg := range container.Args {
		if strings.HasPrefix(arg, "/") {
			arg = remaining.root + arg
		}
		args = append(args, arg)
	}
	return args
}
