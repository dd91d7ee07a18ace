package comparison

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// user is an account that runs the shell and the farm.
type user struct {
	name string
	id   uint32 // also of its first group
}

// mode is a way to start the worker.
type mode struct {
	name  string
	flags []string
	plain bool // it has no sandbox
	hides bool // it has the flag --hide
}

var (
	root  = user{"root", 0}
	users = []user{root, {"daemon", 1}} // ssh needs an account that the system knows
	modes = []mode{
		{name: "sandbox", flags: []string{"--grant", "read:data=../data/genomes"}},
		{name: "hide", flags: []string{"--grant", "read:data=../data/genomes", "--hide", "../home"}, hides: true},
		{name: "no-sandbox", flags: []string{"--no-sandbox"}, plain: true},
	}
)

// setting is a user with a mode.
type setting struct {
	user
	mode
}

func (s setting) isRoot() bool { return s.user == root }

func TestCommandsDoWhatTheyDoInAShell(t *testing.T) {
	needRoot(t)
	for _, u := range users {
		for _, m := range modes {
			if u == root && m.hides {
				continue // root has the same mounts without the flag
			}
			t.Run(u.name+"/"+m.name, func(t *testing.T) {
				t.Parallel()
				machine := startMachine(t, setting{u, m})
				for _, s := range scripts {
					t.Run(s.name, func(t *testing.T) { compare(t, machine, s) })
				}
			})
		}
	}
}

func compare(t *testing.T, m *machine, s script) {
	want := m.inShell(t, s.line)
	got, messages := m.inFarm(t, s.line)
	differences := want.differences(got)
	if s.differs == nil || !s.differs(m.setting) {
		mayBlame := s.denied || want.code != 0 && inUserNamespace(m.setting)
		falseAlarm := strings.Contains(messages, "sandbox") && !mayBlame
		if len(differences) > 0 || falseAlarm {
			t.Errorf("%s\n%s", strings.Join(differences, "\n"), messages)
		}
		return
	}
	switch {
	case len(differences) == 0:
		t.Errorf("the outcome is the same, although the sandbox must change it\n%s", messages)
	case !strings.Contains(messages, "sandbox") || !strings.Contains(messages, s.note):
		t.Errorf("farm does not name the sandbox with %q\n%s\n%s", s.note, strings.Join(differences, "\n"), messages)
	case s.succeeds && got.code != 0:
		t.Errorf("exit code %d\n%s", got.code, messages)
	}
}

// outcome is all that the comparison sees of a script.
type outcome struct {
	code   int
	output string   // empty after a failure, for which farm prints none
	files  []string // a line for each
}

func (shell outcome) differences(farm outcome) (lines []string) {
	if shell.code != farm.code || shell.output != farm.output {
		lines = append(lines, fmt.Sprintf("shell: exit code %d, %q\nfarm:  exit code %d, %q", shell.code, shell.output, farm.code, farm.output))
	}
	for _, file := range shell.files {
		if !slices.Contains(farm.files, file) {
			lines = append(lines, "shell: "+file)
		}
	}
	for _, file := range farm.files {
		if !slices.Contains(shell.files, file) {
			lines = append(lines, "farm:  "+file)
		}
	}
	return lines
}

// A local farm hides its folder from commands, which must not cost them their groups.
func TestLocalFarmKeepsTheGroups(t *testing.T) {
	needRoot(t)
	m := newMachine(t, setting{user: users[1]})
	want, _ := run(m.command("id", "-G"))
	got, messages := run(m.command(binary, "run", "--timeout", "1m", "--", "id", "-G"))
	if got != want {
		t.Errorf("the groups are %q, want %q\n%s", got, want, messages)
	}
}

// The user of a laptop has only groups of the system. Commands can then create files beside the
// folder of a local farm.
func TestLocalFarmWithoutProjectGroups(t *testing.T) {
	needRoot(t)
	m := newMachine(t, setting{user: users[1]})
	m.asRoot(t, m.dir, "echo data >project/old && chown 1:100 project/old")
	cmd := m.command(binary, "run", "--timeout", "1m", "--", "sh", "-c", "cd "+m.dir+"/project && echo data >new && cat new && gzip old")
	cmd.SysProcAttr.Credential.Groups = []uint32{1, 27, 100}
	got, messages := run(cmd)
	if got != "data\n" || !strings.Contains(messages, "groups appear as nobody") {
		t.Errorf("the output is %q\n%s", got, messages)
	}
}

// An automounter mounts a folder when a command first uses it. Landlock then has a rule only for
// the folder underneath.
func TestFolderThatIsMountedWhileACommandRuns(t *testing.T) {
	needRoot(t)
	for _, u := range users {
		t.Run(u.name, func(t *testing.T) {
			t.Parallel()
			m := startMachine(t, setting{u, modes[0]})
			pipe := filepath.Join(m.dir, "runs", "pipe")
			m.asRoot(t, m.dir, "mkdir scratch && mkfifo -m 666 "+pipe)
			automounter := m.besideNode(t, fmt.Sprintf("cat %s && mount -t tmpfs none %s/scratch && echo hello >%[2]s/scratch/file && echo >%[1]s", pipe, m.dir))
			got, messages := m.inFarm(t, fmt.Sprintf("test -e %s/scratch/file || { echo >%s; cat %[2]s; }; cat %[1]s/scratch/file", m.dir, pipe))
			if got.code != 0 || got.output != "hello\n" {
				t.Fatalf("exit code %d, %q\n%s", got.code, got.output, messages)
			}
			if err := automounter.Wait(); err != nil {
				t.Error(err)
			}
			if _, err := os.Stat(m.dir + "/scratch/file"); err == nil {
				t.Error("the mount has left its namespace")
			}
		})
	}
}
