//go:build linux

package sshd

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// held is a command that records its start in the folder $0, waits for the file "go" there, and
// prints its host.
const held = `hostname >>$0/starts; until [ -e $0/go ]; do sleep 0.1; done; hostname`

// job is a "farm run" of held.
type job struct {
	command
	marks string // the folder of held
}

// startJob starts a job with a task on each of two hosts, and waits until both run. Each task fills
// its host, so a host that returns first cannot take the task of the other one.
func (l lab) startJob(dir, hosts string) job {
	marks, err := os.MkdirTemp("/mnt/shared", "")
	l.must(err)
	l.must(os.Chown(marks, user, user))
	j := job{l.start(dir, "run --label via=ssh --cpus 1 --grid n=1,2 --ssh "+hosts+" -- sh -c", held, marks), marks}
	l.await("both tasks run", func() bool { return j.starts() == 2 })
	return j
}

func (j job) starts() int { return strings.Count(textOf(j.marks+"/starts"), "\n") }

// release lets the tasks of a job end, and returns its output.
func (l lab) release(j job) string {
	l.must(os.WriteFile(j.marks+"/go", nil, 0o644))
	return l.finish(j.command)
}

func (l lab) awaitNoProcesses(hosts ...host) {
	l.Helper()
	for _, h := range hosts {
		l.await("a host has no processes of the user", func() bool { return len(processes(h.network)) == 0 })
	}
}

// listening returns the number of TCP ports on which a host listens.
func (h host) listening() int {
	dir := fmt.Sprintf("/proc/%d/net/", h.Process.Pid)
	return strings.Count(textOf(dir+"tcp")+textOf(dir+"tcp6"), ":0000 0A ")
}

func TestHosts(t *testing.T) {
	l := newLab(t)
	lab1, lab2, lab3 := l.startHost(1), l.startHost(2), l.startHost(3)
	client, err := os.Readlink("/proc/self/ns/net")
	l.must(err)
	ports, dir := lab2.listening(), l.newFolder()

	// One command leads from an empty folder to a job on two hosts.
	j := l.startJob(dir, "lab1,farmer@lab2,closed")
	l.awaitText(j.errs, "closed: not used: ssh: connect to host 10.77.0.100 port 22: Connection refused")
	l.awaitText(j.errs, "lab2: this system has no sandbox, so only one token")
	for _, network := range []string{client, lab1.network, lab2.network} {
		if lines := fmt.Sprint(processes(network)); strings.Contains(lines, "farm1-") {
			t.Errorf("a command line has a token: %s", lines)
		}
	}
	if lab2.listening() != ports {
		t.Errorf("lab2 listens on %d ports instead of %d", lab2.listening(), ports)
	}

	// The processes of ssh die, and then the network falls silent.
	for id, line := range processes(client) {
		if strings.HasPrefix(line, "ssh -T") {
			l.must(syscall.Kill(id, syscall.SIGKILL))
		}
	}
	l.awaitText(j.errs, "lab1: connected again; its worker has kept running")
	l.awaitText(j.errs, "lab2: connected again; its worker has kept running")
	l.ip("link set cable1 down")
	l.await("the client notices the silence", func() bool { return strings.Count(textOf(j.errs), "the connection is lost") == 4 })
	l.ip("link set cable1 up")
	l.await("both hosts are back", func() bool { return strings.Count(textOf(j.errs), "has kept running") == 4 })
	// A worker connects some time after its tunnel. Until then, a free host could start its task
	// again.
	l.await("both workers have their attempts again", func() bool {
		return strings.Count(l.finish(l.start(dir, "worker list -o", "{{.state}} {{.assigned}}")), "ready 1\n") == 2
	})
	if out := l.release(j); j.starts() != 2 || !strings.Contains(out, "lab1\n") || !strings.Contains(out, "lab2\n") {
		t.Errorf("after %d starts, the output is %q", j.starts(), out)
	}
	t.Logf("the first job has printed:\n%s", textOf(j.errs))
	l.awaitNoProcesses(host{network: client})
	if tokens := l.finish(l.start(dir, "token list")); strings.Contains(tokens, "ssh.") {
		t.Errorf("a token is left:\n%s", tokens)
	}

	// A host dies, and the other one takes its task.
	j = l.startJob(dir, "lab1,lab3")
	l.must(lab3.Process.Kill())
	l.awaitNoProcesses(lab3)
	if out := l.release(j); out != "lab1\nlab1\n" || strings.Contains(textOf(j.errs), "lab1: copying") {
		t.Errorf("the output is %q, with %s", out, textOf(j.errs))
	}

	// The client dies with its process group, and leaves nothing but a token that expires.
	j = l.startJob(dir, "lab1,lab2")
	l.must(syscall.Kill(-j.Process.Pid, syscall.SIGKILL))
	l.awaitNoProcesses(host{network: client}, lab1, lab2)
	text := l.finish(l.start(dir, "token list -o", `{{if eq .name "ssh"}}{{.expires}}{{end}}`))
	if expires, err := time.Parse(time.RFC3339, strings.TrimSpace(text)); err != nil || time.Until(expires) > 5*time.Minute {
		t.Errorf("the token expires at %q", text)
	}
}

// The jump host lab1 asks the user "stranger" for a password.
func TestQuietSSHRepeatsNoRefusedLogin(t *testing.T) {
	l := newLab(t)
	l.startHost(1)
	l.startHost(3)
	dir := l.startFarm()
	refusals := func() int { return strings.Count(textOf("/mnt/log1")+textOf("/mnt/log3"), "Invalid user stranger") }
	for _, host := range []string{"quiet-locked", "quiet-jump", "quiet-jumps", "quiet-command"} {
		before := refusals()
		c := l.start(dir, "run --label via=ssh --ssh "+host+" -- true")
		if c.Wait() == nil || !strings.Contains(textOf(c.errs), "Permission denied") || refusals() != before+1 {
			t.Errorf("%s has refused %d logins: %s", host, refusals()-before, textOf(c.errs))
		}
	}
	if out := l.finish(l.start(dir, "run --label via=ssh --ssh quiet-open -- hostname")); out != "lab3\n" {
		t.Errorf("the host behind two jump hosts has printed %q", out)
	}
}

func TestJumpHostGetsNoPassword(t *testing.T) {
	l := newLab(t)
	l.startHost(1)
	l.startHost(3)
	dir, before := l.startFarm(), len(textOf("/mnt/log1"))
	for _, host := range []string{"locked", "locked-twice", "locked-command"} {
		c := l.start(dir, "run --label via=ssh --ssh "+host+" -- true")
		if c.Wait() == nil {
			t.Errorf("%s has accepted the login", host)
		}
		if errs := textOf(c.errs); !strings.Contains(errs, "not used: Permission denied") {
			t.Errorf("%s is not reported as a refusal: %s", host, errs)
		}
	}
	log := func() string { return textOf("/mnt/log1")[before:] }
	l.await("the jump host has seen the end of each login", func() bool { return strings.Count(log(), "by invalid user stranger") >= 3 })
	if strings.Contains(log(), "Failed ") {
		t.Errorf("the jump host has counted failed logins:\n%s", log())
	}
	if logins := strings.Count(log(), "Invalid user stranger"); logins != 3 {
		t.Errorf("%d logins for three commands", logins)
	}

	// A key with a passphrase must not end a login that the next key permits, and neither must
	// settings for other uses of ssh.
	for _, host := range []string{"locked-key", "unusual"} {
		if out := l.finish(l.start(dir, "run --label via=ssh --ssh "+host+" -- hostname")); out != "lab3\n" {
			t.Errorf("%s has printed %q", host, out)
		}
	}
}

// With --no-sandbox, the worker of a host runs the commands of its client without the sandbox, and
// no command of another token.
func TestNoSandbox(t *testing.T) {
	l := newLab(t)
	l.startHost(3)
	dir := l.startFarm()
	filters := func(flags string) string { // the sandbox adds one filter to the host's filters
		return l.finish(l.start(dir, "run --label via=ssh --ssh lab3 "+flags+" -- grep Seccomp_filters: /proc/self/status"))
	}
	plain := filters("--no-sandbox")
	// /proc/self describes the main thread, which can have the filter of startWithoutLandlock.
	if !strings.Contains(textOf("/proc/thread-self/status"), plain) {
		t.Errorf("with --no-sandbox, a command has %q, unlike its host", plain)
	}
	if confined := filters(""); confined == plain {
		t.Errorf("without --no-sandbox, a command also has %q", confined)
	}

	// The worker stays idle while this job waits for its retry.
	owner := l.start(dir, "run --label via=ssh --ssh lab3 --no-sandbox --retries 1 --backoff 1h -- sh -c", "touch /mnt/shared/owner; false")
	l.await("the worker has run the command of its client", func() bool { return exists("/mnt/shared/owner") })
	token := strings.TrimSpace(l.finish(l.start(dir, "token create --allow commands guest")))
	guest := l.start(dir, "FARM_TOKEN="+token+" run --label via=ssh -- touch /mnt/shared/guest")
	if guest.Wait() == nil {
		t.Error("the command of another token has succeeded")
	}
	if errs := textOf(guest.errs); !strings.Contains(errs, "may do without the sandbox") {
		t.Errorf("the other token reads %q", errs)
	}
	if exists("/mnt/shared/guest") {
		t.Error("the command of another token has run")
	}
	l.must(owner.Process.Signal(os.Interrupt))
	_ = owner.Wait() // the signal has cancelled the job
}

// BenchmarkFirstTask measures the time from the start of "farm run" to that of its task, on a host
// that has the binary.
func BenchmarkFirstTask(b *testing.B) {
	l := newLab(b)
	l.startHost(3)
	firstTask := func(l lab, dir string) time.Duration {
		began := time.Now()
		nanoseconds, err := strconv.ParseInt(strings.TrimSpace(l.finish(l.start(dir, "run --ssh lab3 --label via=ssh -- date +%s%N"))), 10, 64)
		l.must(err)
		return time.Unix(0, nanoseconds).Sub(began)
	}
	running := l.startFarm()
	firstTask(l, running)
	measure := func(folder func() string) func(*testing.B) {
		return func(b *testing.B) {
			var sum time.Duration
			for b.Loop() {
				sum += firstTask(lab{b}, folder())
			}
			b.ReportMetric(sum.Seconds()/float64(b.N), "s/first-task")
		}
	}
	b.Run("RunningFarm", measure(func() string { return running }))
	b.Run("EmptyFolder", measure(l.newFolder))
}
