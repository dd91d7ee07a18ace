package oracle

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/base/net/ports"
)

const (
	rounds = 2 // runs of a script in the same folder
	// patience limits all rounds of a script on a busy machine. No script comes near it unless it
	// hangs.
	patience = 6 * time.Minute
	// stopTime limits the wait for a process that has got SIGTERM.
	stopTime = time.Minute
)

// record is what one step did in one round.
type record struct {
	Exit           int
	Stdout, Stderr string
	Files          map[string][]string // descriptions of all files after the step, by their paths
}

// recordsOf returns the records of all rounds of a script, from the folder of -records or from a
// new run.
func (l *lab) recordsOf(t *testing.T, s script, v *version) []record {
	if *recordsDir == "" {
		return l.run(t, s, v)
	}
	functions := readFile(t, "testdata/functions.sh") + readFile(t, "testdata/help.sh")
	file := filepath.Join(*recordsDir, digest(s.key(v, l.release)+functions)+".json")
	var records []record
	if content, err := os.ReadFile(file); err == nil {
		check(t, json.Unmarshal(content, &records))
		return records
	}
	records = l.run(t, s, v)
	content, err := json.MarshalIndent(records, "", " ")
	check(t, err)
	writeFile(t, file, string(content), 0o644)
	return records
}

// session is one script with one version, in folders of its own.
type session struct {
	t       *testing.T
	version *version
	root    string
	project string // the first folder of the script
	env     []string
	places  *strings.Replacer // replaces the paths of this session by names
	service string            // takes the place of servicePort
	used    time.Duration     // processor time of the processes that have ended
}

// run runs all rounds of a script with the version v. The script finds the farm command of the
// release in $RELEASE.
func (l *lab) run(t *testing.T, s script, v *version) []record {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	root, err := os.MkdirTemp(l.dir, "")
	check(t, err)
	defer os.RemoveAll(root)
	check(t, os.Chmod(root, 0o755))
	for _, folder := range []string{"project", "tmp", "work"} {
		check(t, os.Mkdir(filepath.Join(root, folder), 0o755))
	}
	writeFile(t, filepath.Join(root, "home/.config/go/telemetry/mode"), "off", 0o644)
	var claim ports.Claim
	defer claim.Release()
	service, err := claim.ReserveAny(1)
	check(t, err)
	testdata, err := filepath.Abs("testdata")
	check(t, err)

	bin := filepath.Dir(v.binary)
	n := &session{t: t, version: v, root: root, project: filepath.Join(root, "project"), service: service[0]}
	n.places = strings.NewReplacer(root, "$ROOT", bin, "$BIN", v.source, "$FARM_SRC")
	n.env = append(slices.Clone(l.env), "HOME="+root+"/home", "TMPDIR="+root+"/tmp", "PATH="+bin+":"+l.tools+":"+os.Getenv("PATH"),
		"ROOT="+root, "PROJECT="+n.project, "TESTDATA="+testdata, "FARM_SRC="+v.source, "RELEASE="+l.release.binary)
	defer func() { t.Logf("%s has used %s of processor time", v.name, n.used.Round(time.Millisecond)) }()
	if !s.NoFarm {
		defer n.startFarm(ctx, s.Farm)()
	}
	var records []record
	for round := 1; round <= rounds; round++ {
		records = append(records, n.runRound(ctx, s, round)...)
	}
	return records
}

// command returns a process that gets SIGTERM, together with its children, when the context ends.
func (n *session) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = n.project, n.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = stopTime
	return cmd
}

// wait waits for the end of a process, whose exit code does not matter.
func (n *session) wait(cmd *exec.Cmd) {
	cmd.Wait()
	n.used += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

var readyLine = regexp.MustCompile(`^farm of \d+ nodes? is ready at (\S+) `)

// startFarm runs "farm dev" until its result is called. The offer of the farm does not depend on
// the machine.
func (n *session) startFarm(ctx context.Context, flags []string) (stop func()) {
	args := append([]string{"dev", "-n", "1", "--slots", "2", "--cpus", "4", "--memory", "4GiB", "--work-dir", filepath.Join(n.root, "work")}, flags...)
	cmd := n.command(ctx, n.version.nodes, args...)
	var messages strings.Builder
	cmd.Stderr = &messages
	stdout, err := cmd.StdoutPipe()
	check(n.t, err)
	check(n.t, cmd.Start())
	stop = func() {
		cmd.Process.Signal(syscall.SIGTERM)
		n.wait(cmd)
	}
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	ready := readyLine.FindStringSubmatch(line)
	var cluster struct{ HTTP []string }
	content, err := os.ReadFile(filepath.Join(n.project, ".farm/cluster.json"))
	if err == nil {
		err = json.Unmarshal(content, &cluster)
	}
	if ready == nil || len(cluster.HTTP) == 0 {
		stop()
		n.t.Fatalf("farm dev of %s has printed %q: %v\n%s", n.version.name, line, err, &messages)
	}
	n.env = append(n.env, "FARM_ADDR="+ready[1], "WEB="+cluster.HTTP[0])
	return stop
}

// runRound runs the steps of a script in a new shell, and looks at the files after each of them.
func (n *session) runRound(ctx context.Context, s script, round int) []record {
	shell := n.command(ctx, "bash", "--norc")
	commands, err := shell.StdinPipe()
	check(n.t, err)
	answers, err := shell.StdoutPipe()
	check(n.t, err)
	check(n.t, shell.Start())
	defer n.wait(shell)
	defer commands.Close()
	fmt.Fprintf(commands, "ROUND=%d; source \"$TESTDATA/functions.sh\"; source \"$TESTDATA/help.sh\"\n", round)

	var records []record
	for i, st := range s.Steps {
		// Each step has files of its own, because a process in the background can still write to
		// earlier ones.
		base := filepath.Join(n.root, "steps", fmt.Sprint(round, "-", i))
		writeFile(n.t, base, strings.ReplaceAll(st.Code, servicePort, n.service)+"\n", 0o644)
		io.WriteString(commands, "source '"+base+"' </dev/null >'"+base+".out' 2>'"+base+".err'; echo $?\n")
		var r record
		_, err := fmt.Fscanln(answers, &r.Exit)
		r.Stderr = readFile(n.t, base+".err")
		if err != nil || ctx.Err() != nil {
			n.t.Fatalf("%s does not end with %s in round %d: %v\n%s", st.Name, n.version.name, round, context.Cause(ctx), r.Stderr)
		}
		r.Stdout = n.places.Replace(readFile(n.t, base+".out"))
		r.Files, err = describeFolder(n.project, n.places)
		check(n.t, err)
		records = append(records, r)
	}
	return records
}
