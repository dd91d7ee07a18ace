package oracle

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"farm/internal/base/net/ports"
	"farm/internal/released"
	"farm/localfarm"
)

// firstPortOfFarms is the address that "farm dev" prefers.
const firstPortOfFarms = "127.0.0.1:7400"

// version is a farm command with the source of its library.
type version struct {
	name   string
	binary string // is called farm, and is alone in its folder
	nodes  string // the binary that runs the farm of a script
	digest string // of both binaries
	source string
}

// nodesSuffix follows the name of a release whose nodes have served the command of this version.
const nodesSuffix = "-nodes"

// onNodesOf returns the command v with the farm of a release, as for a user who upgrades the nodes
// last.
func (v *version) onNodesOf(release *version) *version {
	mixed := *v
	mixed.name = v.name + " on nodes of " + release.name
	mixed.nodes = release.binary
	mixed.digest = digest(v.digest + release.digest)
	return &mixed
}

// lab has what all cases share.
type lab struct {
	dir     string // other users can enter it
	tools   string // folder with commands for the scripts
	env     []string
	release *version
	current *version
}

// standInSSH takes the place of ssh. It runs the command on this machine, whichever host a script
// names.
const standInSSH = `#!/bin/sh
while [ "$1" != -- ]; do shift; done
exec sh -c "$3"
`

func newLab(t *testing.T) *lab {
	for _, tool := range []string{"bash", "curl", "jq", "python3", "gzip"} {
		_, err := exec.LookPath(tool)
		check(t, err)
	}
	oldMask := syscall.Umask(0o022)
	t.Cleanup(func() { syscall.Umask(oldMask) })
	// Farms of one user share their ports by claims. This one leaves the first choice to the farm
	// of another user.
	var claim ports.Claim
	claim.Reserve(firstPortOfFarms)
	t.Cleanup(claim.Release)
	dir, err := os.MkdirTemp("", "oracle-")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	check(t, os.Chmod(dir, 0o755))
	l := &lab{dir: dir, tools: filepath.Join(dir, "tools"), env: environment(t)}
	writeFile(t, filepath.Join(l.tools, "ssh"), standInSSH, 0o755)
	self, err := os.Executable()
	check(t, err)
	check(t, os.Symlink(self, filepath.Join(l.tools, notebookCommand)))

	binary, err := released.Last.Binary(t.Context())
	check(t, err)
	l.release = l.install(t, released.Last.Version, binary, filepath.Join(dir, "source"))
	check(t, released.Last.Export(t.Context(), l.release.source))
	l.current = l.candidate(t)
	return l
}

// candidate returns this version, or the one that the flag -farm names.
func (l *lab) candidate(t *testing.T) *version {
	checkout, err := filepath.Abs("../../..")
	check(t, err)
	binary := *substitute
	if binary == "" {
		binary, err = localfarm.Build(t.TempDir())
		check(t, err)
	}
	return l.install(t, "this version", binary, checkout)
}

// install copies a farm command into a folder of its own.
func (l *lab) install(t *testing.T, name, binary, source string) *version {
	content := readFile(t, binary)
	v := &version{name: name, source: source, digest: digest(content)}
	v.binary = filepath.Join(l.dir, "bin-"+strings.ReplaceAll(name, " ", "-"), "farm")
	v.nodes = v.binary
	writeFile(t, v.binary, content, 0o755)
	return v
}

func digest(content string) string {
	return fmt.Sprintf("%.12x", sha256.Sum256([]byte(content)))
}

// personal matches the variables that would lead a script to the user's own farm, folders or
// devices.
var personal = regexp.MustCompile(`^(FARM_|XDG_|JUPYTER_|JPY_|SLURM_|BASH_ENV=|LC_|\w+_VISIBLE_DEVICES=)`)

// environment returns the variables of all scripts. The go command keeps its settings and caches,
// although each script has a home of its own.
func environment(t *testing.T) []string {
	out, err := exec.Command("go", "env", "-json", "GOCACHE", "GOMODCACHE", "GOPATH", "GOFLAGS", "GOPROXY", "GONOSUMDB", "GOSUMDB", "GOTOOLCHAIN").Output()
	check(t, err)
	var settings map[string]string
	check(t, json.Unmarshal(out, &settings))
	env := slices.DeleteFunc(os.Environ(), personal.MatchString)
	for name, value := range settings {
		env = append(env, name+"="+value)
	}
	return append(env, "TZ=UTC", "LANG=C.UTF-8", "no_proxy=127.0.0.1", "PYTHONDONTWRITEBYTECODE=1")
}
