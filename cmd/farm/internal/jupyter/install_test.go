package jupyter

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// install runs "farm jupyter install", and returns the path that it prints.
func install(t *testing.T, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), must(binary())(t), append([]string{"jupyter", "install"}, args...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), t.Output()
	out, err := cmd.Output()
	return strings.TrimSpace(string(out)), err
}

func TestInstall(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	env := []string{"JUPYTER_DATA_DIR=" + dir, "FARM_TOKEN=secret"}
	for range 2 {
		path := must(install(t, env, "--name", "Big", "--addr", "127.0.0.1:7401", "--ns-prefix", "alice-"))(t)
		var got kernelSpec
		text := must(os.ReadFile(path))(t)
		check(t, json.Unmarshal(text, &got))
		want := kernelSpec{[]string{must(binary())(t), "jupyter", "kernel", "--ns-prefix", "alice-", "--addr", "127.0.0.1:7401", "{connection_file}"}, "Go (Big)", "go", "message"}
		if path != filepath.Join(dir, "kernels/big/kernel.json") || !reflect.DeepEqual(got, want) || strings.Contains(string(text), "secret") {
			t.Errorf("%s has %s", path, text)
		}
	}
	if path := must(install(t, env, "--prefix", dir))(t); path != filepath.Join(dir, "share/jupyter/kernels/farm/kernel.json") {
		t.Errorf("--prefix installs %s", path)
	}
	for _, args := range [][]string{{"--name", "../x"}, {"--ns-prefix", "a*"}, {"--addr", "host"}} {
		if _, err := install(t, env, args...); err == nil {
			t.Errorf("install accepts %q", args)
		}
	}
}

func TestInstallKeepsALink(t *testing.T) {
	tier.Gate(t)
	dir := t.TempDir()
	link := filepath.Join(dir, "farm")
	check(t, os.Symlink(must(binary())(t), link))
	for called, want := range map[string]string{link: link, "./farm": link, "farm": link, "sh": must(binary())(t)} {
		cmd := &exec.Cmd{Path: link, Args: []string{called, "jupyter", "install", "--prefix", dir}, Dir: dir, Stderr: t.Output()}
		cmd.Env = append(cmd.Environ(), "PATH="+dir+":/bin")
		var got kernelSpec
		path := strings.TrimSpace(string(must(cmd.Output())(t)))
		check(t, json.Unmarshal(must(os.ReadFile(path))(t), &got))
		if got.Argv[0] != want {
			t.Errorf("called as %s, the kernel is %s, want %s", called, got.Argv[0], want)
		}
	}
}
