//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"farm/internal/sandbox/procfs"
	"farm/internal/testutil/tier"
)

// try runs an attempt with the grants that it asks for. It returns the end, the output and the
// notes about the sandbox.
func (m machine) try(t *testing.T, c *Commands, attempt string, asked ...string) (exit Exit, output, notes string) {
	t.Helper()
	out := newOutput(t)
	cmd := m.command(out, attempt)
	cmd.Grants = must(c.grants.Select(asked))
	tree := must(c.Start(cmd))
	exit = must(tree.Wait())
	output = out.rest(t)
	return exit, output, strings.Join(tree.Explain(output), "\n")
}

func TestSandboxIsNamedAsTheCause(t *testing.T) {
	m := newMachine(t)
	c := m.commands(t, false)
	for attempt, want := range map[string]string{
		"read @token":            "it hides " + m.path("token"),
		"read ../other/file":     "it hides " + m.path("work"),
		"write @bin/farm":        "it keeps " + m.path("bin/farm") + " read-only",
		"write @node/new":        "directly in " + m.path("node") + ": use a subfolder",
		"chmod @token":           "has refused to change the mode",
		"setuid @writable/file":  "has left out the bits setuid",
		"signal-parent":          "other processes",
		"everyday":               "",
		"read @readable/missing": "",
	} {
		if _, out, notes := m.try(t, c, attempt); !strings.Contains(notes, want) || want == "" && notes != "" {
			t.Errorf("%s says %q, and the notes are %q; want %q", attempt, out, notes, want)
		}
	}
}

// yamaVariable makes the test binary run its tests as with kernel.yama.ptrace_scope 2.
const yamaVariable = "SANDBOX_TEST_YAMA"

func TestYamaIsNamedAsTheCause(t *testing.T) {
	tier.Gate(t)
	need(t, CheckCommands())
	if os.Getenv(yamaVariable) == "" {
		cmd := exec.Command(self, "-test.v", "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), yamaVariable+"=1")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	m := newMachine(t)
	c := m.commands(t, false)
	for attempt, code := range map[string]int{"chmod @writable/file": 1, "chtimes @writable/file": 1, "fchmod @writable/file": 0} {
		if exit, out, notes := m.try(t, c, attempt); exit.Code != code || strings.Contains(notes, "ptrace_scope") != (code == 1) {
			t.Errorf("%s: %v, %q, %q", attempt, exit, out, notes)
		}
	}
}

// serviceVariable makes the test binary run its tests without openat2, as in the packaged service.
const serviceVariable = "SANDBOX_TEST_SERVICE"

func TestRulesHoldInThePackagedService(t *testing.T) {
	tier.Nightly(t)
	need(t, errors.Join(CheckPrograms(), CheckCommands()))
	cmd := exec.Command(self, "-test.v", "-test.run", "^Test(SandboxIsNamed|ReadGrantsAre|ProgramFollowsNoLink|ProcessNotices)")
	cmd.Env = append(os.Environ(), serviceVariable+"=1")
	if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), "\n--- PASS") != 4 {
		t.Errorf("%v: %s", err, out)
	}
}

func TestReadGrantsAreReadOnlyForCommands(t *testing.T) {
	changes := []string{"write @F/file", "write @F/new", "write @F/sub/new", "truncate @F/file", "open-truncate @F/file", "remove @F/file", "rename @F/file",
		"rename @F", "chmod @F/file", "fchmod @F/file", "chtimes @F/file", "xattr @F/file", "hardlink @F/file"}
	for _, mounts := range []bool{true, false} {
		m := newMachine(t)
		for _, dir := range []string{"readable/sub", "readable/out", "writable/sub"} {
			check(os.Mkdir(m.path(dir), 0o700))
		}
		c := m.commands(t, mounts)
		c.readOnly = append(c.readOnly, m.path("readable/sub/farm")) // a protected path inside must not open its surroundings
		c.grants = must(ParseGrants([]string{"read:in=" + m.path("readable"), "write:out=" + m.path("writable"), "write:inner=" + m.path("readable/out")}))
		try := func(attempt string, permitted bool, asked ...string) {
			t.Helper()
			exit, out, _ := m.try(t, c, attempt, asked...)
			expect(t, permitted, exit, attempt+": "+out)
		}
		for _, attempt := range changes {
			try(strings.Replace(attempt, "F", "readable", 1), false)
			try(strings.Replace(attempt, "F", "readable", 1), false, "grant:read:in", "grant:write:inner")
			try(strings.Replace(attempt, "F", "writable", 1), false, "grant:read:out")
		}
		try("read @readable/file", true, "grant:read:in")
		try("read @writable/file", true, "grant:read:out")
		try("write @writable/file", true, "grant:write:out")
		try("write @writable/file", true, "grant:read:out", "grant:write:out")
		try("write @readable/out/new", true, "grant:write:inner")
		try("chmod @readable/out/new", true, "grant:write:inner")
		try("write @readable/out/new", false)

		// A link in the place of a folder for writing opens nothing that is read-only.
		check(os.Rename(m.path("writable"), m.path("new")))
		check(os.Symlink(m.path("readable/sub"), m.path("writable")))
		try("write @readable/sub/new", false, "grant:write:out")
		check(os.Remove(m.path("writable")))

		// The operator replaces the folder.
		check(os.Rename(m.path("readable"), m.path("old")))
		check(os.Rename(m.path("new"), m.path("readable")))
		try("read @readable/file", true, "grant:read:in")
		try("write @readable/file", false, "grant:read:in")

		// A link in the place of a granted folder opens nothing that is hidden.
		check(os.Symlink(m.path("node"), m.path("writable")))
		try("read @node/data/key", false, "grant:read:out")
		try("read @node/data/key", false, "grant:write:out")
	}
}

func TestReadGrantInsideAWriteGrantIsRefused(t *testing.T) {
	m := newMachine(t)
	for grants, refused := range map[[2]string]bool{{"node/data", "node"}: true, {"node", "node"}: true, {"node", "node/data"}: false, {"node", "bin"}: false} {
		gs := must(ParseGrants([]string{"read:r=" + m.path(grants[0]), "write:w=" + m.path(grants[1])}))
		if err := gs.CheckNesting(); (err != nil) != refused {
			t.Errorf("%v: %v", grants, err)
		}
	}
}

func TestProgramFollowsNoLinkInThePlaceOfAGrant(t *testing.T) {
	need(t, CheckPrograms())
	m := newMachine(t)
	spec := m.program(newOutput(t), "read @token", "grant:write:out")
	check(os.RemoveAll(m.path("writable")))
	check(os.Symlink(m.root, m.path("writable")))
	if _, err := StartProgram(spec); err == nil || !strings.Contains(err.Error(), "a link has replaced") {
		t.Error(err)
	}
}

func TestProcessNoticesAReplacedGrant(t *testing.T) {
	m, out := newMachine(t), newOutput(t)
	p := start(t, m.program(out, "wait", "grant:read:in"))
	pid := out.pid(t)
	var open []string
	for _, e := range must(os.ReadDir(procfs.Path(pid, "fd"))) {
		path, _ := os.Readlink(procfs.Path(pid, "fd/"+e.Name()))
		open = append(open, path)
	}
	if !slices.Contains(open, m.path("readable")) {
		t.Errorf("nothing keeps the granted folder mounted: %q", open)
	}
	if !p.HasGrants() {
		t.Error("the folder counts as replaced")
	}
	check(os.Rename(m.path("readable"), m.path("old")))
	check(os.Rename(m.path("writable"), m.path("readable")))
	if p.HasGrants() {
		t.Error("the folder counts as the same")
	}
}
