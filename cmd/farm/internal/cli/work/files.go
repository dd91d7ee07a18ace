package work

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

// FileFlag returns the flag for the files of a task. It appends each value to the list; ReadFiles
// reads the files.
func FileFlag(to *[]string) cli.Flag {
	return &cli.GenericFlag{Name: "file", Usage: "pass `FILE` to the code. A cell reads it with farm.ReadFile(\"NAME\"). A program or command finds it in its folder as NAME, and can also get a whole folder. NAME is the last part of the path; NAME=FILE sets another one; may be repeated",
		Value: cmdline.Setter(func(text string) error {
			*to = append(*to, text)
			return nil
		})}
}

// ReadFiles reads the files of the --file flags of a cell, and returns their contents by name. It
// fails if they exceed tasks.MaxFiles bytes together.
func ReadFiles(flags []string) (map[string][]byte, error) {
	if len(flags) == 0 {
		return nil, nil
	}
	files, total := map[string][]byte{}, 0
	for _, flag := range flags {
		for _, file := range splitFiles(flag) {
			name, path := parseFileFlag(file)
			if name == "" || path == "" {
				return nil, usage.Errorf("--file %q is not FILE or NAME=FILE", file)
			}
			if _, twice := files[name]; twice {
				return nil, usage.Errorf("--file: two files have the name %q; NAME=FILE gives one of them another name", name)
			}
			b, err := readAtMost(path, tasks.MaxFiles-total)
			if err != nil {
				return nil, err
			}
			files[name] = b
			total += len(b)
		}
	}
	return files, nil
}

// parseFileFlag splits a --file flag into the name for the code and the path. The sign = can
// also be part of the path, as in day=1/data.csv.
func parseFileFlag(flag string) (name, path string) {
	name, path, named := strings.Cut(flag, "=")
	if !named || (!exists(path) && exists(flag)) {
		return filepath.Base(flag), flag
	}
	return name, path
}

// splitFiles returns the files of one --file flag. The value counts as a list with commas if each
// part is a file and no file has the name of the whole value.
func splitFiles(flag string) []string {
	parts := strings.Split(flag, ",")
	if _, path := parseFileFlag(flag); len(parts) == 1 || exists(path) {
		return []string{flag}
	}
	for i, part := range parts {
		parts[i] = strings.TrimSpace(part)
		if _, path := parseFileFlag(parts[i]); !exists(path) {
			return []string{flag}
		}
	}
	return parts
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// readAtMost reads a file for a cell. limit is the number of bytes that remain of tasks.MaxFiles.
func readAtMost(path string, limit int) ([]byte, error) {
	if IsFolder(path) {
		return nil, usage.Errorf("--file: %s is a folder, which a cell cannot read; %s", path, ProgramAdvice)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, usage.MissingFile(err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if err != nil {
		return nil, usage.Errorf("read %s: %v", path, err)
	}
	if len(b) > limit {
		return nil, fmt.Errorf("%w: the files of a task can have at most %d bytes together, and %s exceeds this; for larger data use \"farm set\", the inputs of \"farm map\", or a program (docs/programs.md)", tasks.ErrLimit, tasks.MaxFiles, path)
	}
	return b, nil
}
