package program_test

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/program/gobuild"
)

// buildAsStored returns a builder whose executables have the runtime of release 0.6, like those
// that farms have stored since then. That runtime has methods, but knows neither working copies nor
// several objects in one process.
func buildAsStored(t *testing.T) func(*gobuild.Package, context.Context, []string) ([]gobuild.Executable, error) {
	return func(p *gobuild.Package, ctx context.Context, _ []string) ([]gobuild.Executable, error) {
		files, err := readRuntime("testdata/runtime-0.6.zip")
		if err != nil {
			return nil, err
		}
		files["go.mod"] = []byte("module farm\n\ngo 1.26\n")
		for i, f := range p.Files {
			files[fmt.Sprintf("%s/%d.go", p.Name, i)] = f.Text
		}
		main := fmt.Appendf(nil, "package main\n\nimport (\n\"farm\"\nown \"farm/%s\"\n)\n\nfunc main() {\n", p.Name)
		for _, name := range p.Methods() {
			receiver, method, _ := strings.Cut(name, ".")
			main = fmt.Appendf(main, "farm.InternalRegisterMethod(%q, (*own.%s).%s)\n", name, receiver, method)
		}
		files["main/main.go"] = append(main, "farm.InternalServe(nil)\n}\n"...)

		dir := t.TempDir()
		for name, content := range files {
			path := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				return nil, err
			}
			if err := os.WriteFile(path, content, 0o600); err != nil {
				return nil, err
			}
		}
		cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-o", "program", "./main")
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%w: %s", err, out)
		}
		file, err := os.Open(filepath.Join(dir, "program"))
		return []gobuild.Executable{{File: file}}, err
	}
}

// readRuntime returns the files in an archive of package runtimesrc, for a module with the path
// "farm".
func readRuntime(path string) (map[string][]byte, error) {
	r, err := zip.OpenReader(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	files := map[string][]byte{}
	for _, f := range r.File {
		b, err := fs.ReadFile(r, f.Name)
		if err != nil {
			return nil, err
		}
		files[f.Name] = bytes.ReplaceAll(b, []byte("FARM_IMPORT_PATH"), []byte("farm"))
	}
	return files, nil
}
