package main

import (
	"errors"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"

	"farm/tools/dist/internal/testcmd"
)

// endReserve is the time that a worker needs after its --drain-timeout, as docs/workers.md states
// it.
const endReserve = 5 * time.Second

func TestKubernetesWorkerJoins(t *testing.T) {
	var d apps.Deployment
	scheme := runtime.NewScheme()
	decoder := json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme, scheme, json.SerializerOptions{Yaml: true, Strict: true})
	if err := apps.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	if _, _, err := decoder.Decode([]byte(testcmd.Read(t, unpacked(t, "packaging/kubernetes/worker.yaml"))), nil, &d); err != nil {
		t.Fatal(err)
	}
	nodes, pod := readObjects(t), d.Spec.Template
	container, env := pod.Spec.Containers[0], map[string]string{}
	for _, v := range container.Env {
		env[v.Name] = v.Value
		if v.ValueFrom != nil {
			env[v.Name] = "farm-worker-5d9c7-x2kqp"
		}
	}
	timeout, timeoutErr := time.ParseDuration(env["FARM_WORKER_DRAIN_TIMEOUT"])
	offered, offerErr := strconv.ParseInt(strings.TrimSuffix(env["FARM_WORKER_MEMORY"], "GiB"), 10, 64)
	if err := errors.Join(timeoutErr, offerErr); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"packaging/kubernetes/worker.yaml", "docs/workers.md"} {
		testcmd.Contains(t, testcmd.Read(t, testcmd.Checkout+"/"+file), "farm-0 -- farm token create --worker --expires never")
	}
	selects := func(selector labels.Set) bool { return selector.AsSelector().Matches(labels.Set(pod.Labels)) }
	for rule, holds := range map[string]bool{
		"the deployment selects its pods": selects(d.Spec.Selector.MatchLabels),
		"workers do not count as nodes":   !selects(nodes.clients.Spec.Selector) && !selects(nodes.peers.Spec.Selector) && !selects(nodes.budget.Spec.Selector.MatchLabels),
		"workers join through a service":  env["FARM_WORKER_JOIN"] == nodes.clients.Name+":"+strconv.Itoa(int(nodes.clients.Spec.Ports[0].Port)),
		"workers have time to drain":      time.Duration(*pod.Spec.TerminationGracePeriodSeconds)*time.Second >= timeout+endReserve,
		"pods request their offer":        container.Resources.Requests.Cpu().String() == env["FARM_WORKER_CPUS"] && container.Resources.Requests.Memory().Value() >= (1+offered)<<30 && container.Resources.Limits.Memory().IsZero(),
		"the token comes from a secret":   filepath.Dir(env["FARM_WORKER_TOKEN_FILE"]) == container.VolumeMounts[0].MountPath && container.VolumeMounts[0].Name == pod.Spec.Volumes[0].Name && pod.Spec.Volumes[0].Secret != nil,
		"pods have the image's user":      *pod.Spec.SecurityContext.RunAsUser == imageUser,
	} {
		if !holds {
			t.Errorf("broken rule: %s", rule)
		}
	}

	farm, a, dir := unpacked(t, "farm"), freeAddresses(3), t.TempDir()
	testcmd.Run(t, dir, farm, "secret", "create", "secret")
	start(t, exec.Command(farm, "node", "--no-work", "--data", dir+"/data", "--secret", dir+"/secret", "--listen", a[0], "--raft", a[1], "--http", a[2]))
	awaitStatus(t, "http://"+a[2]+"/readyz", http.StatusOK)
	t.Setenv("FARM_ADDR", a[0])
	t.Setenv("FARM_TOKEN_FILE", dir+"/secret")
	env["FARM_WORKER_JOIN"], env["FARM_WORKER_TOKEN_FILE"] = a[0], dir+"/token"
	testcmd.Write(t, dir+"/token", testcmd.Run(t, "", farm, "token", "create", "--worker"))
	for name, value := range env {
		t.Setenv(name, value)
	}
	testcmd.Run(t, "", farm, append(container.Args, "--check")...)
	start(t, exec.Command(farm, container.Args...))
	testcmd.Contains(t, testcmd.Run(t, "", farm, "submit", "--timeout", "2m", "-c", "6*7"), "42")
	testcmd.Contains(t, testcmd.Run(t, "", farm, "worker", "list"), env["FARM_WORKER_NAME"])
}

// The test takes the place of systemd.
func TestWorkerExtendsItsStopTimeout(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	worker := exec.Command(unpacked(t, "farm"), "worker", "--join", freeAddresses(1)[0], "--drain-timeout", "1h")
	worker.Env = []string{"NOTIFY_SOCKET=" + socket}
	start(t, worker)
	await := func(text string) {
		systemd.SetDeadline(time.Now().Add(time.Minute))
		for b := make([]byte, 1024); ; {
			if n, _, err := systemd.ReadFrom(b); err != nil {
				t.Fatalf("no message has %s: %v", text, err)
			} else if strings.Contains(string(b[:n]), text) {
				return
			}
		}
	}
	await("READY=1")
	worker.Process.Signal(syscall.SIGTERM)
	await("STOPPING=1")
	await("EXTEND_TIMEOUT_USEC=" + strconv.FormatInt((time.Hour+endReserve).Microseconds(), 10))
	if err := worker.Wait(); err != nil {
		t.Error(err)
	}
}

// The test of packaging/slurm runs the script on a real Slurm, which sets the variable only in some
// versions.
func TestSlurmScript(t *testing.T) {
	script, dir := unpacked(t, "packaging/slurm/worker.sh"), t.TempDir()
	testcmd.Write(t, dir+"/squeue", "#!/bin/sh\necho 8 4000000008; echo 7 4000000007; echo 9 NONE\n")
	testcmd.Write(t, dir+"/farm", "#!/bin/sh\nenv; exec "+unpacked(t, "farm")+" \"$@\"\n")
	for variables, end := range map[string]string{"SLURM_JOB_ID=7": "4000000007", "SLURM_JOB_ID=9": "", "SLURM_JOB_ID=7 SLURM_JOB_END_TIME=4000000001": "4000000001"} {
		cmd := exec.Command("sh", script, "--join", "node:7401", "--check")
		cmd.Env = append(strings.Fields(variables), "SLURMD_NODENAME=n1", "PATH="+dir+":/usr/bin:/bin")
		out := testcmd.Output(t, cmd)
		testcmd.Contains(t, out, "SLURM_JOB_END_TIME="+end+"\n", "ok join=node:7401")
		const killWait = 30 * time.Second
		if timeout, err := time.ParseDuration(regexp.MustCompile(`DRAIN_TIMEOUT=(.*)`).FindStringSubmatch(out)[1]); err != nil || timeout+endReserve > killWait {
			t.Errorf("the worker drains for %v (%v)", timeout, err)
		}
	}
}
