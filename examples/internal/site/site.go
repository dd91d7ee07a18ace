// Package site runs the production tests of the deployed examples: a secured farm, its workers and a web front, which a test
// can kill. The front is the main package in the current folder. It has the flag -listen, and prints its URL.
package site

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/localfarm"
)

var farmBinary = flag.String("farm", "", "test this farm command instead of building one")

// patience limits each wait of the test.
const patience = 3 * time.Minute

// clockVariable names a file with the offsets of farm's clocks. A process reads the variable at its start.
const clockVariable = "FARM_CLOCK"

// WithClock runs the body of a test in a process with a movable clock. The nodes and all other processes inherit that clock.
// The test needs it too, because it checks the certificates of restarted nodes.
func WithClock(t *testing.T, body func()) {
	if os.Getenv(clockVariable) != "" {
		body()
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$", "-farm="+*farmBinary)
	cmd.Env = append(os.Environ(), clockVariable+"="+filepath.Join(t.TempDir(), "clock"))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

// Options describe a site.
type Options struct {
	AtOnce     int      // number of concurrent customers
	DeployPage string   // has the command that writes deploy.token; README.md has that for web.token
	WorkerArgs []string // further arguments of the workers
}

// Site is three secured nodes, two workers and the web front, each in its own process.
type Site struct {
	End context.CancelCauseFunc // fails the test from any goroutine
	// Answers counts the answers of the front, and Repeats the requests that have got none.
	Answers, Repeats atomic.Int64

	options Options
	http    *http.Client
	t       *testing.T
	life    context.Context // ends with the first failure
	dir     string          // has the commands and the tokens
	nodes   *localfarm.Cluster
	workers []*exec.Cmd // the oldest first
	front   *exec.Cmd
	url     atomic.Value // of the front
	ahead   time.Duration
}

// Start starts a site that lasts until the test ends. Its tokens are admin, deploy and web. Call it within WithClock.
func Start(t *testing.T, o Options) *Site {
	s := &Site{t: t, options: o, dir: t.TempDir()}
	s.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 2 * o.AtOnce}, Timeout: patience}
	s.life, s.End = context.WithCancelCause(t.Context())
	binary := *farmBinary
	if binary == "" {
		var err error
		binary, err = localfarm.Build(t.TempDir())
		s.Must(err)
	}
	s.Must(os.Symlink(binary, s.path("farm")))
	if out, err := exec.CommandContext(s.life, "go", "build", "-ldflags=-s -w", "-o", s.path("front")).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s.startNodes(binary)
	s.createTokens()
	t.Cleanup(s.explainFailure)
	s.startWorker()
	s.startWorker()
	s.startFront()
	return s
}

func (s *Site) startNodes(binary string) {
	var err error
	s.nodes, err = localfarm.Start(s.life, localfarm.ClusterOptions{
		Dir:    s.t.TempDir(),
		Binary: binary,
		Args:   []string{"--no-work"},
		OnExit: func(_ int, err error) { s.End(err) },
	})
	s.Must(err)
	s.t.Cleanup(func() {
		if err := s.nodes.Stop(); err != nil {
			s.t.Error(err)
		}
	})
	if s.nodes.MissingSandbox() != nil && os.Getenv("FARM_TEST_TOOLS") != "required" {
		s.t.Skip("this machine cannot confine programs")
	}
}

// createTokens runs the documented commands that write deploy.token and web.token.
func (s *Site) createTokens() {
	s.Must(os.WriteFile(s.path("admin.token"), []byte(s.nodes.Token()), 0o600))
	guide, err := os.ReadFile(s.options.DeployPage)
	s.Must(err)
	readme, err := os.ReadFile("README.md")
	s.Must(err)
	lines := []string{
		string(regexp.MustCompile(`farm token create .*>deploy.token`).Find(guide)),
		string(regexp.MustCompile(`farm token create .*>web.token`).Find(readme)),
	}
	for _, line := range append(lines, "farm token create --worker --expires never >worker.token") {
		if out, err := s.command("admin", "sh", "-c", "./"+line).CombinedOutput(); err != nil {
			s.t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
}

// explainFailure logs the state of the farm if the test has failed.
func (s *Site) explainFailure() {
	if !s.t.Failed() {
		return
	}
	const script = `./farm status; ./farm task list --limit 10; ./farm task list --state failed -o '{{if .parent}}{{.id}} {{.causes}}{{end}}' | grep . | head`
	cmd := exec.Command("sh", "-c", script) // the context of the test has ended
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), s.settings("admin")...)
	out, _ := cmd.CombinedOutput() // the output has the error
	s.t.Logf("the farm after the failure:\n%s", out)
}

// Must ends the test after an error, also if another goroutine has had it.
func (s *Site) Must(err error) {
	s.t.Helper()
	if err != nil {
		s.End(err)
	}
	if err := context.Cause(s.life); err != nil {
		s.t.Fatal(err)
	}
}

func (s *Site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *Site) addrs() string { return strings.Join(s.nodes.Addrs(), ",") }

// settings returns the variables with which a process reaches the farm.
func (s *Site) settings(token string) []string {
	return []string{"FARM_ADDR=" + s.addrs(), "FARM_TOKEN_FILE=" + s.path(token+".token"), clockVariable + "=" + os.Getenv(clockVariable)}
}

func (s *Site) command(token, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.life, name, args...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), s.settings(token)...)
	return cmd
}

// Try runs the farm command with a token, and returns its output. The error has its messages.
func (s *Site) Try(token string, args ...string) (string, error) {
	var messages strings.Builder
	cmd := s.command(token, s.path("farm"), args...)
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("farm %s: %w\n%s", strings.Join(args, " "), err, &messages)
	}
	return strings.TrimSpace(string(out)), nil
}

// Run is like Try, but an error ends the test.
func (s *Site) Run(token string, args ...string) string {
	s.t.Helper()
	out, err := s.Try(token, args...)
	s.Must(err)
	return out
}

// CheckRefused checks that the farm refuses a command, and names a reason.
func (s *Site) CheckRefused(reason, token string, args ...string) {
	s.t.Helper()
	const refused = 4
	cmd := s.command(token, s.path("farm"), args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != refused || !strings.Contains(string(out), reason) {
		s.t.Fatalf("farm %s ends with %v and prints %q, want the exit code %d and %q", args[0], err, out, refused, reason)
	}
}

// launch starts a process that lasts until the test ends or kills it, and returns its first line.
func (s *Site) launch(cmd *exec.Cmd) string {
	cmd.Stderr = s.t.Output()
	out, err := cmd.StdoutPipe()
	s.Must(err)
	s.Must(cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() }) // it reports the signal
	line, err := bufio.NewReader(out).ReadString('\n')
	s.Must(err)
	return strings.TrimSpace(line)
}

// startWorker starts a worker with little patience. A jump of the clock makes each running attempt look a month old, and the
// farm would then wait five minutes for a killed worker.
func (s *Site) startWorker() {
	cmd := s.command("worker", s.path("farm"), "worker", "--join", s.addrs(), "--token-file", s.path("worker.token"),
		"--allow", "programs", "--slots", "2", "--patience", "5s", "--log-level", "error", "--work-dir", s.t.TempDir())
	cmd.Args = append(cmd.Args, s.options.WorkerArgs...)
	s.launch(cmd)
	s.workers = append(s.workers, cmd)
}

// startFront starts the front without a PATH, so it cannot find a compiler. Its folder has no source.
func (s *Site) startFront() {
	s.front = s.command("web", s.path("front"), "-listen", "127.0.0.1:0")
	s.front.Env = s.settings("web")
	s.url.Store(s.launch(s.front))
}

// KillWorker kills the oldest worker, and starts a new one.
func (s *Site) KillWorker() {
	s.Must(s.workers[0].Process.Kill())
	s.workers = s.workers[1:]
	s.startWorker()
}

// KillFront kills the front, and starts it again.
func (s *Site) KillFront() {
	s.Must(s.front.Process.Kill())
	s.startFront()
}

// KillLeader kills the leader, and starts it again.
func (s *Site) KillLeader() {
	var leader string
	s.Must(s.Await("a leader", func() bool {
		leader, _ = s.Try("admin", "status", "-o", "{{.leader}}") // fails during an election
		return leader != ""
	}))
	i := slices.IndexFunc(s.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == leader })
	s.Must(s.nodes.Kill(i))
	s.Must(s.nodes.Restart(s.life, i))
}

// Advance lets time pass for all processes: it moves their wall clocks and their monotonic clocks.
func (s *Site) Advance(by time.Duration) {
	s.ahead += by
	s.Must(os.WriteFile(s.path("clock"), fmt.Append(nil, s.ahead, " ", s.ahead), 0o600))
	s.Must(os.Rename(s.path("clock"), os.Getenv(clockVariable)))
}

// Await repeats a check until it holds.
func (s *Site) Await(what string, holds func() bool) error {
	for end := time.Now().Add(patience); !holds(); time.Sleep(50 * time.Millisecond) {
		if err := context.Cause(s.life); err != nil {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("the test has waited %v for %s", patience, what)
		}
	}
	return nil
}
