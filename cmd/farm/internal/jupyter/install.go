package jupyter

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"farm/internal/base/disk/atomicfile"
)

// kernelSpec is the content of the file kernel.json.
type kernelSpec struct {
	Argv          []string `json:"argv"`
	DisplayName   string   `json:"display_name"`
	Language      string   `json:"language"`
	InterruptMode string   `json:"interrupt_mode"`
}

// Install registers a kernel in a Python environment, or for the user if the environment is "".
// Jupyter starts the kernel with the given command, followed by the path of a connection file.
// Install returns the file that it has written.
func Install(name, environment string, command []string) (path string, err error) {
	dataDir, err := dataFolder(environment)
	if err != nil {
		return "", err
	}
	path = filepath.Join(dataDir, "kernels", strings.ToLower(name), "kernel.json")
	return path, writeSpec(path, kernelSpec{
		Argv:          append(slices.Clone(command), "{connection_file}"),
		DisplayName:   "Go (" + name + ")",
		Language:      "go",
		InterruptMode: "message",
	})
}

// dataFolder returns the folder in which Jupyter looks for the kernels of a Python environment, or
// without one for the user's kernels.
func dataFolder(environment string) (string, error) {
	if environment != "" {
		return filepath.Join(environment, "share", "jupyter"), nil
	}
	if dir := os.Getenv("JUPYTER_DATA_DIR"); dir != "" {
		return dir, nil
	}
	home, err := os.UserHomeDir()
	if runtime.GOOS == "darwin" {
		return filepath.Join(home, "Library", "Jupyter"), err
	}
	return filepath.Join(cmp.Or(os.Getenv("XDG_DATA_HOME"), filepath.Join(home, ".local", "share")), "jupyter"), err
}

func writeSpec(path string, spec kernelSpec) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := atomicfile.Create(path, 0o644)
	if err != nil {
		return err
	}
	defer f.Discard()
	encoder := json.NewEncoder(f)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(spec); err != nil {
		return err
	}
	return f.Commit()
}
