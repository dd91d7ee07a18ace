//go:build linux && (amd64 || arm64)

package sandbox

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// probe is the executable of testdata/probe.
var probe string

// workerVariable makes the test binary a worker that a test can kill. It contains a kind and the
// arguments of the probe.
const workerVariable = "SANDBOX_TEST_WORKER"

func TestMain(m *testing.M) {
	imitatePlain()
	if words := strings.Split(os.Getenv(workerVariable), "\n"); len(words) > 1 {
		serveAsWorker(words[0], words[1], words[2:])
	}
	if call, err := strconv.Atoi(os.Getenv(lackVariable)); err == nil {
		checkWithout(uint32(call))
		return
	}
	if os.Getenv(rhel9Variable) != "" {
		imitateRHEL9()
	}
	if os.Getenv(yamaVariable) != "" {
		imitateLack(unix.SYS_PROCESS_VM_READV, unix.EPERM)
	}
	if os.Getenv(serviceVariable) != "" {
		imitateLack(unix.SYS_OPENAT2, unix.ENOSYS)
	}
	dir, err := os.MkdirTemp("", "probe")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	probe = filepath.Join(realPath(dir), "probe")
	build := exec.Command("go", "build", "-buildvcs=false", "-o", probe, "./testdata/probe")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("%v\n%s", err, out))
	}
	m.Run()
}

func serveAsWorker(kind, folder string, argv []string) {
	var err error
	if kind == "program" {
		_, err = StartProgram(Program{Path: argv[0], Args: argv, Folders: []string{folder}, Stdout: os.Stdout, Plain: plain})
	} else {
		_, err = NewCommands(CommandRules{Plain: plain}).Start(Command{Argv: argv, Folders: []string{folder}, Stdout: os.Stdout, Grace: time.Hour})
	}
	if err != nil {
		panic(err)
	}
	time.Sleep(time.Minute)
	os.Exit(1)
}

func need(t testing.TB, lack error) {
	t.Helper()
	if lack != nil && os.Getenv("FARM_TEST_TOOLS") == "required" {
		t.Fatal(lack)
	} else if lack != nil {
		t.Skip(lack)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// machine has the files of a worker in a temporary folder.
type machine struct{ root string }

func newMachine(t testing.TB) machine {
	m := machine{realPath(t.TempDir())}
	for _, dir := range []string{"work/own", "work/temp"} {
		check(os.MkdirAll(m.path(dir), 0o700))
	}
	for _, file := range []string{"node/data/key", "token", "bin/farm", "work/other/file", "work/cache/file", "readable/file", "writable/file"} {
		check(os.MkdirAll(filepath.Dir(m.path(file)), 0o700))
		check(os.WriteFile(m.path(file), []byte("content"), 0o600))
	}
	return m
}

func (m machine) path(name string) string { return filepath.Join(m.root, name) }

func (m machine) folders() []string { return []string{m.path("work/own"), m.path("work/temp")} }

func (m machine) env() []string {
	return []string{"TMPDIR=" + m.path("work/temp"), "PATH=/usr/bin:/bin"}
}

// argv returns the command line of an attempt. A target that begins with @ is a file of the
// machine.
func (m machine) argv(attempt string) []string {
	name, target, _ := strings.Cut(attempt, " ")
	if file, ok := strings.CutPrefix(target, "@"); ok {
		target = m.path(file)
	}
	return []string{probe, name, target}
}

// control makes an attempt without a sandbox, and skips the test if even that fails on this system.
func control(t *testing.T, attempt string) {
	t.Helper()
	m := newMachine(t)
	argv := m.argv(attempt)
	out, err := (&exec.Cmd{Path: probe, Args: argv, Dir: m.folders()[0], Env: m.env()}).CombinedOutput()
	optional := strings.Contains(" xattr io_uring keyring fallocate trace unshare signal-parents-group zone roots resolve capabilities ", " "+argv[1]+" ")
	if err != nil && optional {
		t.Skipf("this system does not offer it: %s", out)
	} else if err != nil {
		t.Fatalf("it fails without the sandbox: %v: %s", err, out)
	}
}

// output is the standard output of processes.
type output struct {
	w *os.File
	*bufio.Reader
}

func newOutput(t testing.TB) output {
	r, w, err := os.Pipe()
	check(err)
	t.Cleanup(func() { r.Close(); w.Close() })
	check(r.SetReadDeadline(time.Now().Add(50 * time.Second))) // before the probe ends by itself
	return output{w, bufio.NewReader(r)}
}

// pid waits until a probe is ready.
func (o output) pid(t *testing.T) int {
	t.Helper()
	line, _ := o.ReadString('\n')
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatalf("the probe says %q", line)
	}
	return pid
}

// rest waits until no process has the output any more, and returns what they have written.
func (o output) rest(t *testing.T) string {
	t.Helper()
	o.w.Close()
	b, err := io.ReadAll(o)
	if err != nil {
		t.Fatalf("a process is left: %v: %s", err, b)
	}
	return string(b)
}

// neighbours are a process and listeners outside the sandbox.
type neighbours struct{ pid, tcp, unix string }

func newNeighbours(t *testing.T) neighbours {
	out := newOutput(t)
	victim := exec.Command(probe, "wait")
	victim.Stdout = out.w
	check(victim.Start())
	t.Cleanup(func() { victim.Process.Kill(); victim.Wait() })
	tcp, socket := must(net.Listen("tcp", "127.0.0.1:0")), must(net.Listen("unix", filepath.Join(filepath.Dir(probe), "socket")))
	t.Cleanup(func() { tcp.Close(); socket.Close() })
	return neighbours{strconv.Itoa(out.pid(t)), tcp.Addr().String(), socket.Addr().String()}
}

func (n neighbours) fill(attempt string) string {
	return strings.NewReplacer("PID", n.pid, "TCP", n.tcp, "SOCKET", n.unix).Replace(attempt)
}

// expect checks the end of an attempt.
func expect(t *testing.T, permitted bool, exit Exit, out string) {
	t.Helper()
	if permitted && exit.Code != 0 || !permitted && exit.Code != 1 {
		t.Errorf("permitted is %v, but it ends with %v: %s", permitted, exit, out)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(50 * time.Second); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timeout: %s", what)
		}
	}
}

// startWorker starts a process that runs an attempt as a program or command.
func startWorker(t *testing.T, kind string, m machine, attempt string) (*exec.Cmd, output) {
	out := newOutput(t)
	w := exec.Command(self)
	w.Env, w.Stdout, w.Stderr = []string{workerVariable + "=" + strings.Join(append([]string{kind, m.folders()[0]}, m.argv(attempt)...), "\n")}, out.w, os.Stderr
	w.Env = append(w.Env, plainVariable+"="+os.Getenv(plainVariable))
	check(w.Start())
	t.Cleanup(func() { w.Process.Kill(); w.Wait() })
	return w, out
}
