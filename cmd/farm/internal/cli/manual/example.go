package manual

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/usage"
	included "farm/examples"
	"farm/tasks"
)

func (a *actions) exampleCommand() *cli.Command {
	return &cli.Command{
		Name: "example", Usage: "write the files of an example into this folder", UsageText: "farm example [NAME]",
		Description: "The command prints the command line that runs the example. It never replaces a file. Without NAME it lists the examples.",
		Action: cmdline.Action(0, 1, func(c *cli.Context, args []string) error {
			if len(args) == 1 {
				return a.runExample(args[0])
			}
			for _, e := range included.All {
				fmt.Fprintf(a.io.Out, "%-12s %s\n", e.Name, e.Shows)
			}
			return nil
		}),
	}
}

// ExampleNames returns the names that "farm example" accepts.
func ExampleNames() (names []string) {
	for _, e := range included.All {
		names = append(names, e.Name)
	}
	return names
}

// runExample writes the files of an example into the current folder. It checks all files first, so
// a conflict leaves the folder unchanged.
func (a *actions) runExample(name string) error {
	i := slices.Index(ExampleNames(), name)
	if i < 0 {
		return usage.Errorf("example: %q is not one of %s", name, strings.Join(ExampleNames(), ", "))
	}
	files, err := filesOfExample(name)
	if err != nil {
		return err
	}
	missing := map[string][]byte{}
	for _, file := range files {
		content, err := included.Files.ReadFile(path.Join(name, file))
		if err != nil {
			return err
		}
		switch info, err := os.Lstat(file); {
		case errors.Is(err, fs.ErrNotExist):
			missing[file] = content
		case err != nil:
			return err
		case info.Size() != int64(len(content)) || !hasContent(file, content):
			return fmt.Errorf("%w: %s exists with other content: remove it, or use another folder", tasks.ErrConflict, file)
		}
	}
	for file, content := range missing {
		if err := writeNewFile(file, content); err != nil {
			return err
		}
	}
	a.io.Message("the example is in %s; run it with:", strings.Join(files, ", "))
	fmt.Fprintln(a.io.Out, included.All[i].Command)
	return nil
}

// filesOfExample returns the paths below the folder of an example.
func filesOfExample(name string) (files []string, err error) {
	err = fs.WalkDir(included.Files, name, func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, strings.TrimPrefix(file, name+"/"))
		}
		return err
	})
	return files, err
}

func hasContent(file string, content []byte) bool {
	actual, err := os.ReadFile(file)
	return err == nil && bytes.Equal(actual, content)
}

// writeNewFile creates a file that must not exist. After an error it leaves no part of the file.
func writeNewFile(file string, content []byte) error {
	if err := os.MkdirAll(path.Dir(file), 0o777); err != nil {
		return err
	}
	mode := fs.FileMode(0o666)
	if bytes.HasPrefix(content, []byte("#!")) { // embedded files have no mode
		mode = 0o777
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(file)
	}
	return err
}
