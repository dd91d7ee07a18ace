package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// These tests run nodes and clients in the surroundings of real machines.

// surroundedNode is a node that a shell has started.
type surroundedNode struct {
	t            *testing.T
	cmd          *exec.Cmd
	dir, logFile string
	out          *bufio.Reader
	api, raft    string
}

// nodeLine is the shell's command for a node on free ports.
const nodeLine = `"$0" node --open --data data --slots 1 --listen 127.0.0.1:0 --raft 127.0.0.1:0 `

// launchNode runs a line of the shell that ends by becoming a node.
func launchNode(t *testing.T, dir, line string, prepare func(*exec.Cmd)) *surroundedNode {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	n := &surroundedNode{t: t, cmd: farmProcess(ctx, dir), dir: dir, logFile: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(n.logFile)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	n.cmd.Path, n.cmd.Args, n.cmd.Stderr = "/bin/sh", []string{"sh", "-c", line, os.Args[0]}, log
	if prepare != nil {
		prepare(n.cmd)
	}
	out, err := n.cmd.StdoutPipe()
	if err == nil {
		err = n.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	n.out = bufio.NewReader(out)
	t.Cleanup(func() {
		_ = n.cmd.Process.Kill()
		_ = n.cmd.Wait()
		if t.Failed() {
			t.Log(n.log())
		}
	})
	return n
}

func (n *surroundedNode) ready() *surroundedNode {
	n.t.Helper()
	line, _ := n.out.ReadString('\n')
	if _, err := fmt.Sscanf(line, "ready id=%s api=%s raft=%s", new(string), &n.api, &n.raft); err != nil {
		n.t.Fatalf("the node says %q", line)
	}
	return n
}

func (n *surroundedNode) stop() {
	n.t.Helper()
	_ = n.cmd.Process.Signal(syscall.SIGTERM)
	if err := n.cmd.Wait(); err != nil {
		n.t.Errorf("the node has ended with %v", err)
	}
}

func (n *surroundedNode) log() string { return textOf(n.logFile) }

// textOf returns the content of a file, or "" if it is missing.
func textOf(path string) string {
	b, _ := os.ReadFile(path)
	return string(b)
}

func (n *surroundedNode) web() string {
	return regexp.MustCompile(`dashboard.* http=(\S+)`).FindStringSubmatch(n.log())[1]
}

func (n *surroundedNode) run(verb string, args ...string) commandResult {
	n.t.Helper()
	return runProcess(n.t, n.dir, "", slices.Concat([]string{verb, "--addr", n.api}, args)...)
}

// children returns the IDs of the processes for cells.
func (n *surroundedNode) children() (pids []string) {
	files, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, file := range files {
		if strings.Contains(textOf(file), fmt.Sprintf("\nPPid:\t%d\n", n.cmd.Process.Pid)) {
			pids = append(pids, filepath.Base(filepath.Dir(file)))
		}
	}
	return pids
}

// fillSegment returns a cell whose variables need another file of the log. Each is too small for a
// file of its own.
func fillSegment() string {
	var cell strings.Builder
	cell.WriteString("import \"math/rand\"\nfunc noise() []byte { b := make([]byte, 100<<10); rand.Read(b); return b }\n")
	for i := range 200 {
		fmt.Fprintf(&cell, "b%d := noise()\n", i)
	}
	return cell.String() + "len(b0) * 200 / 1e6"
}

// Connections to all ports leave a node the files for its log and for cells.
func TestNodeWithFewOpenFiles(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	n := launchNode(t, t.TempDir(), "ulimit -n 512 && exec "+nodeLine+"--slots 200", nil).ready()
	client, err := tasks.Options{NoToken: true}.Dial(t.Context(), n.api)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var idle []net.Conn
	connect := func(addr, text string) net.Conn {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		idle = append(idle, c)
		_, _ = io.WriteString(c, text) // the node may have closed it
		return c
	}
	for waits := false; !waits; { // on a slow machine the loop only ends early
		c := connect(n.api, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")
		_ = c.SetReadDeadline(time.Now().Add(500 * time.Millisecond))
		_, err := c.Read(make([]byte, 1))
		waits = err != nil
	}
	for web, i := n.web(), 0; i < 300; i++ {
		connect(web, "GET /")
		connect(n.raft, "f")
		connect(n.raft, "")
	}
	if r, err := client.Run(t.Context(), tasks.Task{Namespace: "big", Source: fillSegment()}); err != nil || string(r.Value) != "20" {
		t.Fatalf("%+v, %v", r, err)
	}
	for _, c := range idle {
		c.Close()
	}
	n.run("exec", "big", "len(b199) >> 10").check(t, 0, "100\n", "")
	if log := n.log(); strings.Contains(log, "too many open files") || !strings.Contains(log, "fewer slots") {
		t.Error("the node lacks files, or does not say that it has fewer slots")
	}
}

func TestNodeAndCellsSurviveHangup(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	n := launchNode(t, t.TempDir(), "exec "+nodeLine, nil).ready()
	n.run("exec", "a", "x := 1").check(t, 0, "", "")
	// A child that has run a cell is ready. Others may be starting.
	if !slices.ContainsFunc(n.children(), func(pid string) bool {
		return regexp.MustCompile(`SigIgn:\s+\w*[13579bdf]\n`).MatchString(textOf("/proc/" + pid + "/status"))
	}) {
		t.Error("no process for cells ignores SIGHUP")
	}
	if err := n.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	await(t, "the log has the signal", func() bool { return strings.Contains(n.log(), "ignores SIGHUP") })
	n.run("exec", "a", "x+1").check(t, 0, "2\n", "")
	n.stop()
}

func TestNodeWithAnyCharactersInItsPaths(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "-a b[*?{\\\"'$%41#&:;,=\n\t\xffé")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	const line = `exec ` + nodeLine + `--data "$PWD/data"`
	n := launchNode(t, dir, line, nil).ready()
	n.run("exec", "big", fillSegment()).check(t, 0, "20\n", "")
	for _, r := range []commandResult{n.run("backup", filepath.Join(dir, "[b*")), runProcess(t, dir, "", "restore", "--data", filepath.Join(dir, "[r*"), filepath.Join(dir, "[b*"))} {
		if r.code != 0 {
			t.Errorf("%+v", r)
		}
	}
	n.stop()
	if r := runProcess(t, dir, "", "verify", filepath.Join(dir, "data")); r.code != 0 {
		t.Errorf("%+v", r)
	}
	// The node counts the files of its log in this folder too.
	refused := launchNode(t, dir, "ulimit -n 512 && "+line, nil)
	if _, err := refused.out.ReadString('\n'); err == nil || !strings.Contains(refused.log(), "is 512, but a node needs 51") {
		t.Error("the node starts with too few files")
	}
}

// pipeWith returns a pipe that has a text.
func pipeWith(t *testing.T, text string) *os.File {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	defer w.Close()
	if _, err := w.WriteString(text); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestSecretsFromPipes(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	secret := credential.NewFounder().Text()
	model := httptest.NewTLSServer(nil) // lends its certificate
	model.Close()
	key, err := x509.MarshalPKCS8PrivateKey(model.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	n := launchNode(t, t.TempDir(), "exec "+nodeLine+"--config /dev/fd/3 --http-cert /dev/fd/5 --http-key /dev/fd/6", func(c *exec.Cmd) {
		c.ExtraFiles = []*os.File{pipeWith(t, `secret = "/dev/fd/4"`), pipeWith(t, secret),
			pipeWith(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: model.Certificate().Raw}))),
			pipeWith(t, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))}
	}).ready()
	c, err := tls.Dial("tcp", n.web(), model.Client().Transport.(*http.Transport).TLSClientConfig)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	// This command needs its token three times.
	client := farmProcess(t.Context(), n.dir, "token", "authority", "--addr", n.api)
	client.Env, client.Stdin = append(client.Env, credential.FileVariable+"=/dev/stdin"), strings.NewReader(secret)
	if out, err := client.CombinedOutput(); err != nil || !strings.Contains(string(out), "BEGIN CERTIFICATE") {
		t.Errorf("%v: %s", err, out)
	}
}

func TestNodeIgnoresVariablesOfOthers(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const key = "made-up-key"
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "wrong key "+r.Header.Get("Key"), http.StatusForbidden)
	}))
	defer collector.Close()
	for _, timeout := range []string{"1ns", "soon"} {
		n := launchNode(t, t.TempDir(), "unset HOME; exec "+nodeLine+"--log-format json --log-level debug", func(c *exec.Cmd) {
			c.Env = append(c.Env, "FARM_TIMEOUT="+timeout, "FARM_ADDR=nowhere", "FARM_TOKEN="+key, "FARM_TOKEN_FILE=/missing", "TMPDIR=/missing",
				"HTTPS_PROXY="+collector.URL, "HTTP_PROXY="+collector.URL, "OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL,
				"OTEL_EXPORTER_OTLP_HEADERS=Authorization: Bearer "+key+",key="+key, "OTEL_EXPORTER_OTLP_CLIENT_KEY="+key, "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE="+key,
				"OTEL_EXPORTER_OTLP_TIMEOUT=10s", "OTEL_BSP_MAX_QUEUE_SIZE=-1", "OTEL_BSP_SCHEDULE_DELAY=0", "OTEL_TRACES_SAMPLER=xray", "OTEL_RESOURCE_ATTRIBUTES="+key)
		}).ready()
		n.run("submit", "-c", "6*7").check(t, 0, "42\n", "")
		await(t, "an export has failed", func() bool { return strings.Contains(n.log(), "403 Forbidden") })
		n.stop()
		for line := range strings.Lines(n.log()) {
			if !json.Valid([]byte(line)) || strings.Contains(line, key) {
				t.Errorf("the log has %s", line)
			}
		}
	}
}

func TestTokenInTheWrongSettingStaysSecret(t *testing.T) {
	tier.Nightly(t)
	token := credential.NewFounder().Text()
	secret := token[strings.LastIndex(token, "-")+1:]
	mistakes := [][]string{{token}, {"--data", t.TempDir(), token}}
	for _, flag := range []string{"secret", "config", "join", "listen", "http", "id", "log-level", "log-store", "dashboard-url"} {
		mistakes = append(mistakes, []string{"--check", "--data", t.TempDir(), "--" + flag, " " + token})
	}
	for _, args := range mistakes {
		if r := farmCommand(t.Context(), t, nil, "", append([]string{"node"}, args...)...); r.code == 0 || strings.Contains(r.err, secret) {
			t.Errorf("%q: %+v", args, r)
		}
	}
	if _, err := credential.ReadFile(token); err == nil || strings.Contains(err.Error(), secret) {
		t.Error(err)
	}
}

func TestCoreDumpsOfNodeHaveNoMemory(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	n := launchNode(t, t.TempDir(), "exec "+nodeLine, nil).ready()
	proc := "/proc/" + strconv.Itoa(n.cmd.Process.Pid)
	if filter := textOf(proc + "/coredump_filter"); filter != "00000000\n" {
		t.Errorf("the filter is %s", filter)
	}
	if limits := textOf(proc + "/limits"); !regexp.MustCompile(`core file size +(1 |0 +0 )`).MatchString(limits) {
		t.Error(limits)
	}
}

func TestCellHasItsMemoryOnManyProcessors(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	if raceBuild() {
		t.Skip("the race detector needs more memory than a cell can have")
	}
	n := launchNode(t, t.TempDir(), "ulimit -Ss 8192; GOMAXPROCS=128 exec "+nodeLine, nil).ready()
	// Each collection of garbage uses a quarter of the processors, and so starts dozens of threads.
	n.run("submit", "-c", `func work() int {
	first, second := make([]byte, 40<<20), make([]byte, 800<<20)
	return (len(first) + len(second)) >> 20
}
work()`).check(t, 0, "840\n", "")
}

// raceBuild reports whether the test has the race detector.
func raceBuild() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func TestCellsHaveLowPriorityWithoutPrivileges(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	if textOf("/proc/self/autogroup") == "" {
		t.Skip("the kernel does not group processes by session")
	}
	line := "exec " + nodeLine
	if os.Geteuid() == 0 {
		if _, err := exec.LookPath("setpriv"); err != nil {
			t.Skip("root needs setpriv to give up its privileges")
		}
		line = "exec setpriv --bounding-set -all --inh-caps -all " + nodeLine
	}
	n := launchNode(t, t.TempDir(), line, nil).ready()
	await(t, "both spare processes have a low priority", func() bool {
		children := n.children()
		return len(children) >= 2 && !slices.ContainsFunc(children, func(pid string) bool { return !strings.HasSuffix(textOf("/proc/"+pid+"/autogroup"), " nice 5\n") })
	})
}

// slowNamesEnv gives a process a name server that answers after this duration, with 127.0.0.1.
const slowNamesEnv = "FARM_TEST_SLOW_NAMES"

func init() {
	delay, err := time.ParseDuration(os.Getenv(slowNamesEnv))
	if err != nil {
		return
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go answerSlowly(server, delay)
		return patientConn{client}, nil
	}}
}

// patientConn ignores the resolver's timeout for one server.
type patientConn struct{ net.Conn }

func (patientConn) SetDeadline(time.Time) error { return nil }

// answerSlowly answers one query of DNS over a stream.
func answerSlowly(c net.Conn, delay time.Duration) {
	defer c.Close()
	query := make([]byte, 512)
	if _, err := c.Read(query); err != nil {
		return
	}
	const header = 14 // with the length of the message
	question := query[header : header+slices.Index(query[header:], 0)+5]
	answer := slices.Concat(query[:4], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, question)
	if isIPv4 := question[len(question)-3] == 1; isIPv4 {
		answer[9] = 1
		answer = append(answer, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 127, 0, 0, 1)
	}
	answer[1] = byte(len(answer) - 2)
	time.Sleep(delay)
	_, _ = c.Write(answer) // the resolver may have given up
}

// Each lookup takes longer than the timeouts of nodes, and of commands.
func TestSlowNameServer(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ports := portstest.Reserve(t, 4)
	named := func(i int) string {
		return strings.Replace(ports[i], "127.0.0.1", fmt.Sprintf("n%d.farm.test.", i%2), 1)
	}
	var nodes []*surroundedNode
	for i := range 2 {
		nodes = append(nodes, launchNode(t, t.TempDir(), fmt.Sprintf("%s=2500ms exec %s --listen %s --raft %s --advertise %s --advertise-raft %s --join %s,%s --bootstrap-expect 2",
			slowNamesEnv, nodeLine, ports[i], ports[2+i], named(i), named(2+i), named(0), named(1)), nil))
	}
	for _, n := range nodes {
		n.ready()
	}
	results := make(chan string)
	commands := [][]string{{"submit", "--addr", named(0), "-c", "6*7"}, {"status", "--addr", named(1)}}
	for _, args := range commands {
		go func() {
			cmd := farmProcess(t.Context(), nodes[0].dir, args...)
			cmd.Env = append(cmd.Env, slowNamesEnv+"=5200ms")
			if out, err := cmd.CombinedOutput(); err != nil {
				results <- fmt.Sprintf("%s: %v: %s", args[0], err, out)
				return
			}
			results <- ""
		}()
	}
	for range commands {
		if failure := <-results; failure != "" {
			t.Error(failure)
		}
	}
}
