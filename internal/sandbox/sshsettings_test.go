//go:build linux && (amd64 || arm64)

package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestSettingsSearchFollowsIncludes(t *testing.T) {
	dir := realPath(t.TempDir())
	check(os.Mkdir(dir+"/d", 0o700))
	for name, text := range map[string]string{
		"config":   "# Include unused\nHost x\n\tinclude=d/*.conf \"~/a b\"\nInclude hidden writable missing d\n",
		"d/1.conf": "Include " + dir + "/link", "d/2.conf": "Include config", "policy": "", "a b": "", "unused": "", "hidden": "", "writable": "",
	} {
		check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	check(os.Symlink("policy", dir+"/link"))
	check(os.Chmod(dir+"/writable", 0o666))
	s := settingsSearch{owner: uint32(os.Geteuid()), home: dir, isShown: func(path string) bool { return path != dir+"/hidden" }}
	s.follow(dir+"/config", dir, false)
	var got []string
	for _, f := range s.found {
		got = append(got, strings.TrimPrefix(f.path, dir+"/"))
	}
	if want := []string{"d/1.conf", "policy", "d/2.conf", "a b"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// The command must see an included file of root as one of root or of its own user, which is the
// rule of ssh.
func TestIncludedSettingsOfRootHaveAGoodOwner(t *testing.T) {
	const included = "/etc/passwd"
	if info, err := os.Stat(included); err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		t.Skip("this test needs a file of root")
	}
	m := newMachine(t)
	c := m.commands(t, true)
	config := filepath.Join(t.TempDir(), "config")
	check(os.WriteFile(config, []byte("Include "+included), 0o600))
	out := newOutput(t)
	cmd := m.command(out, "")
	cmd.Argv = []string{"/bin/sh", "-c", `PATH=/usr/bin:/bin; o=$(stat -Lc %u $0); [ $o = 0 -o $o = $(id -u) ] && ! [ -w $0 -a $o != 0 ] && cat $0`, included, "-F", config}
	exit := must(must(c.Start(cmd)).Wait())
	if got := out.rest(t); exit.Code != 0 || strings.TrimSpace(got) != strings.TrimSpace(string(must(os.ReadFile(included)))) {
		t.Errorf("%v: %s", exit, got)
	}
}
