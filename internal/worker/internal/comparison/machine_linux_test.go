package comparison

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

var binary string // the farm command

func TestMain(m *testing.M) {
	if tier.IsNightly {
		dir := must(os.MkdirTemp("", "comparison"))
		defer os.RemoveAll(dir)
		check(os.Chmod(dir, 0o755))
		binary = must(localfarm.Build(dir))
		syscall.Umask(0o022)
	}
	m.Run()
}

func needRoot(t *testing.T) {
	tier.Nightly(t)
	tier.NeedRoot(t)
	t.Parallel()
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

// machine is a farm of one node, with the folders of its user.
type machine struct {
	setting
	dir     string
	address string
	node    *exec.Cmd
}

// ownMounts runs a command in a mount namespace that passes its mounts on, as that of a real
// machine does.
var ownMounts = []string{"unshare", "--mount", "sh", "-c", `mount --make-rshared / && exec "$@"`, "-"}

// newMachine creates the folders.
func newMachine(t *testing.T, s setting) *machine {
	m := &machine{setting: s, dir: must(filepath.EvalSymlinks(must(os.MkdirTemp("", "comparison"))))}
	t.Cleanup(func() { os.RemoveAll(m.dir) })
	m.asRoot(t, m.dir, `chmod 755 . && mkdir -p home config runs work project/out data/genomes secrets && echo ACGT >data/genomes/file && chown -R "$OWNER" . && mkdir fixture`)
	m.asRoot(t, m.dir+"/fixture", fixture)
	return m
}

func startMachine(t *testing.T, s setting) *machine {
	m := newMachine(t, s)
	if out, err := m.command(binary, "secret", "create", m.secret()).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	m.asRoot(t, m.dir, "mkdir secrets/other && touch secrets/other/file && chown 0:0 secrets && chmod 711 secrets")
	id := fmt.Sprint(s.id)
	argv := slices.Concat(ownMounts, []string{"setpriv", "--pdeathsig", "KILL", "--reuid", id, "--regid", id, "--groups", "4101,4102",
		binary, "node", "--data", "node", "--secret", m.secret(), "--listen", "127.0.0.1:0", "--raft", "127.0.0.1:0", "--http", "off",
		"--slots", "1", "--allow", "commands", "--work-dir", m.dir + "/work"}, s.flags)
	m.node = m.command(argv...)
	m.node.SysProcAttr = nil
	log := must(os.Create(m.dir + "/runs/node.log"))
	defer log.Close()
	m.node.Stderr = log
	output := must(m.node.StdoutPipe())
	check(m.node.Start())
	t.Cleanup(func() {
		m.node.Process.Signal(syscall.SIGTERM)
		m.node.Wait()
	})
	line, _ := bufio.NewReader(output).ReadString('\n')
	ready := regexp.MustCompile(`^ready .*api=(\S+)`).FindStringSubmatch(line)
	if ready == nil {
		t.Fatalf("the node says %q\n%s", line, must(os.ReadFile(log.Name())))
	}
	m.address = ready[1]
	return m
}

func (m *machine) secret() string { return m.dir + "/secrets/secret" }

// command returns a command of the user in the folder of the project.
func (m *machine) command(argv ...string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = m.dir + "/project"
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin", "LANG=C.UTF-8", "TZ=UTC", "XDG_CONFIG_HOME=" + m.dir + "/config"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: m.id, Gid: m.id, Groups: []uint32{4101, 4102}}}
	return cmd
}

func (m *machine) asRoot(t *testing.T, dir, line string) {
	t.Helper()
	cmd := m.command("sh", "-ec", line)
	cmd.Dir = dir
	cmd.SysProcAttr = nil
	cmd.Env = append(cmd.Env, fmt.Sprintf("OWNER=%d:%[1]d", m.id))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// besideNode starts a command line as root in the mount namespace of the node.
func (m *machine) besideNode(t *testing.T, line string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "nsenter", "--mount", "--target", strconv.Itoa(m.node.Process.Pid), "sh", "-c", line)
	check(cmd.Start())
	return cmd
}

// prepare returns a new folder for a run, and the command line that runs a script there. The
// fixture is in its subfolder "files".
func (m *machine) prepare(t *testing.T, line string) (dir string, argv []string) {
	dir = must(os.MkdirTemp(m.dir+"/runs", ""))
	m.asRoot(t, dir, `cp -a ../../fixture files && mkdir private temp && chown "$OWNER" . private temp`)
	return dir, []string{"sh", "-c", fmt.Sprintf("PRIVATE=$PWD DATA=%s/data/genomes PROJECT=%[1]s/project; cd %s/files || exit; %s", m.dir, dir, line)}
}

func (m *machine) inShell(t *testing.T, line string) outcome {
	dir, argv := m.prepare(t, line)
	cmd := m.command(argv...)
	cmd.Dir = dir + "/private"
	cmd.Env = append(cmd.Env, "HOME="+dir+"/temp", "TMPDIR="+dir+"/temp")
	output, messages := run(cmd)
	o := outcome{code: cmd.ProcessState.ExitCode(), files: describeAll(dir + "/files")}
	const missingTool = 127
	if o.code == missingTool {
		t.Fatal(messages)
	}
	if o.code == 0 {
		o.output = output
	}
	return o
}

var exitCode = regexp.MustCompile(`exit code (\d+) on worker`)

// inFarm also returns what farm has printed on standard error.
func (m *machine) inFarm(t *testing.T, line string) (o outcome, messages string) {
	dir, argv := m.prepare(t, line)
	cmd := m.command(slices.Concat([]string{binary, "run", "--timeout", "1m", "--"}, argv)...)
	cmd.Env = append(cmd.Env, "FARM_ADDR="+m.address, "FARM_TOKEN_FILE="+m.secret())
	o.output, messages = run(cmd)
	if !cmd.ProcessState.Success() {
		code := exitCode.FindStringSubmatch(messages)
		if code == nil {
			t.Fatal(messages)
		}
		o.code = must(strconv.Atoi(code[1]))
	}
	o.files = describeAll(dir + "/files")
	return o, messages
}

func run(cmd *exec.Cmd) (output, messages string) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	check(cmd.Start())
	cmd.Wait()
	return stdout.String(), stderr.String()
}

func describeAll(dir string) (lines []string) {
	check(filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		lines = append(lines, must(filepath.Rel(dir, path))+" "+describe(path))
		return err
	}))
	return lines
}

// describe returns all properties of a file that do not depend on the time of the run.
func describe(path string) string {
	info := must(os.Lstat(path))
	stat := info.Sys().(*syscall.Stat_t)
	text := fmt.Sprintf("%v %d:%d links=%d", info.Mode(), stat.Uid, stat.Gid, stat.Nlink)
	if changed := info.ModTime().UTC(); changed.Year() < 2010 {
		text += " " + changed.String()
	}
	switch info.Mode().Type() {
	case 0:
		text += fmt.Sprintf(" %.4x", sha256.Sum256(must(os.ReadFile(path))))
	case fs.ModeSymlink:
		text += " -> " + must(os.Readlink(path))
	}
	buffer := make([]byte, 4096)
	names := strings.FieldsFunc(string(buffer[:must(unix.Llistxattr(path, buffer))]), func(r rune) bool { return r == 0 })
	for _, name := range slices.Sorted(slices.Values(names)) {
		text += fmt.Sprintf(" %s=%x", name, buffer[:must(unix.Lgetxattr(path, name, buffer))])
	}
	return text
}
