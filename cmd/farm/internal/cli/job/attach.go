package job

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/internal/command/argv"
	"farm/internal/tables/glob"
	"farm/internal/tables/records"
)

// attachment is a value of --attach.
type attachment struct {
	text string
	path *argv.Path
}

// attachments name the further files of each input.
type attachments []attachment

// flag returns the flag that fills the list.
func (list *attachments) flag() cli.Flag {
	return &cli.GenericFlag{Name: "attach", Usage: "send the file or folder `PATH` with each input. PATH can have wildcards and the placeholders of \"farm run\", as in {}.bai or {reads}; may be repeated",
		Value: cmdline.Setter(func(text string) error {
			path, err := argv.ParsePath(text)
			if err == nil {
				*list = append(*list, attachment{text, path})
			}
			return err
		})}
}

// any reports whether has is true for one of the paths.
func (list attachments) any(has func(*argv.Path) bool) bool {
	return slices.ContainsFunc(list, func(a attachment) bool { return has(a.path) })
}

// mention reports whether a path has a placeholder for a column.
func (list attachments) mention(column string) bool {
	return list.any(func(p *argv.Path) bool { return p.Mentions(column) })
}

// commandWith is a command line together with the paths of --attach.
type commandWith struct {
	template *argv.Template
	attached attachments
}

// Mentions implements records.Command.
func (c commandWith) Mentions(column string) bool {
	return c.template.Mentions(column) || c.attached.mention(column)
}

// Check implements records.Command.
func (c commandWith) Check(record json.RawMessage) error {
	_, err := c.template.Expand(record, 1)
	return err
}

// FailingInput implements records.Command.
func (commandWith) FailingInput(cause string) json.RawMessage { return argv.FailingInput(cause) }

// IsFailing implements records.Command.
func (commandWith) IsFailing(record json.RawMessage) bool { return argv.IsFailing(record) }

func (c commandWith) needsInput() bool {
	return c.template.NeedsInput() || c.attached.any((*argv.Path).NeedsInput)
}

func (c commandWith) needsColumns() bool {
	return c.template.NeedsColumns() || c.attached.any((*argv.Path).NeedsColumns)
}

// columns returns the columns of a table that the job needs.
func (c commandWith) columns(all []string) []string {
	if len(c.attached) > 0 {
		return all
	}
	return c.template.Columns(all)
}

// filesOfInput returns the files that --files and --attach give to an input. It serves as
// tasks.Map.InputFiles.
func (o *jobOptions) filesOfInput(input json.RawMessage) (paths []string, err error) {
	if argv.IsFailing(input) { // the input stands for an unfit record, and only fails
		return nil, nil
	}
	if filesOf := o.inputs.sweep.filesOf; filesOf != nil {
		if paths, err = filesOf(input); err != nil {
			return nil, err
		}
	}
	for _, a := range o.inputs.attached {
		found, err := a.find(o.InputDir, records.NameArguments(input, o.parameters))
		if err != nil {
			return nil, fmt.Errorf("--attach %s: %w", a.text, err)
		}
		paths = append(paths, found...)
	}
	return paths, nil
}

// escapeValue returns a pattern that selects only the given text, also between braces.
func escapeValue(text string) string {
	return strings.NewReplacer(",", `\,`, "}", `\}`).Replace(glob.Escape(text))
}

// find returns the paths for an input. Relative ones begin at dir, or at the current folder if dir
// is empty.
func (a attachment) find(dir string, input json.RawMessage) ([]string, error) {
	paths, isPattern, err := a.path.Expand(input, escapeValue)
	if err == nil && isPattern {
		paths, err = match(dir, paths[0])
	}
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		_, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("there is no file %q", path)
		}
		if err != nil {
			return nil, err
		}
	}
	return paths, nil
}

// match returns the files and folders that a pattern selects. A folder that it cannot read is an
// error.
func match(dir, pattern string) ([]string, error) {
	prefix := ""
	if dir != "" && !filepath.IsAbs(pattern) {
		prefix = strings.TrimSuffix(dir, "/") + "/"
	}
	var unread error
	paths, err := glob.Expand(escapeValue(prefix)+pattern, func(err error) { unread = cmp.Or(unread, err) })
	if err := cmp.Or(err, unread); err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("no file matches %q", prefix+pattern)
	}
	for i, path := range paths {
		paths[i] = strings.TrimPrefix(path, prefix)
	}
	return paths, nil
}
