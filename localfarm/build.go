package localfarm

import (
	"fmt"
	"os/exec"
	"path/filepath"
)

// Build builds the farm command into dir and returns its path. It is for tests. It needs
// the go command and a working directory inside this module, or in a workspace that uses it.
func Build(dir string) (binary string, err error) {
	binary = filepath.Join(dir, "farm")
	// Unlike "go build", "go run" keeps the linked program in the build cache, so that all tests
	// share one link. Here it passes the program to cp instead of running it.
	if out, err := exec.Command("go", "run", "-exec", "cp -f", "farm/cmd/farm", binary).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build of the farm command: %w\n%s", err, out)
	}
	return binary, nil
}
