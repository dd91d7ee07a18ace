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

// This file implements --attach, which sends further files with each input. A path of --attach is a
// template like the command line: {}.bai names a.bam.bai for the input a.bam.

// attachment is a value of --attach.
type attachment struct {
	text string // as the user has typed it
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
				*list = append(*list, attachment{text: text, path: path})
			}
			return err
		})}
}

// anyPath reports whether one of the paths satisfies the predicate.
func (list attachments) anyPath(matches func(*argv.Path) bool) bool {
	return slices.ContainsFunc(list, func(a attachment) bool { return matches(a.path) })
}

// mention reports whether a path has a placeholder for a column.
func (list attachments) mention(column string) bool {
	return list.anyPath(func(p *argv.Path) bool { return p.Mentions(column) })
}

// commandWithAttachments is a command line together with the paths of --attach. Both can have
// placeholders, so the reader of the inputs must know which columns either of them uses.
type commandWithAttachments struct {
	template *argv.Template
	attached attachments
}

// Mentions implements records.Command.
func (c commandWithAttachments) Mentions(column string) bool {
	return c.template.Mentions(column) || c.attached.mention(column)
}

// Check implements records.Command.
func (c commandWithAttachments) Check(record json.RawMessage) error {
	_, err := c.template.Expand(record, 1) // any number will do for {#}
	return err
}

// FailingInput implements records.Command.
func (commandWithAttachments) FailingInput(cause string) json.RawMessage {
	return argv.FailingInput(cause)
}

// IsFailing implements records.Command.
func (commandWithAttachments) IsFailing(record json.RawMessage) bool { return argv.IsFailing(record) }

// needsInput reports whether the command line or a path has a placeholder for the input.
func (c commandWithAttachments) needsInput() bool {
	return c.template.NeedsInput() || c.attached.anyPath((*argv.Path).NeedsInput)
}

// needsColumns reports whether a placeholder names a column.
func (c commandWithAttachments) needsColumns() bool {
	return c.template.NeedsColumns() || c.attached.anyPath((*argv.Path).NeedsColumns)
}

// columns returns the columns of a table that the job needs. With --attach it keeps all of them.
func (c commandWithAttachments) columns(all []string) []string {
	if len(c.attached) > 0 {
		return all
	}
	return c.template.Columns(all)
}

// filesOfInput returns the files that --files and --attach give to an input. It serves as
// tasks.Map.InputFiles.
func (o *jobOptions) filesOfInput(input json.RawMessage) (paths []string, err error) {
	if argv.IsFailing(input) { // a stand-in for an invalid record, which fails without running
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

// escapeValue escapes text for use in a glob pattern, also inside {a,b}.
func escapeValue(text string) string {
	return strings.NewReplacer(",", `\,`, "}", `\}`).Replace(glob.Escape(text))
}

// find returns the paths for an input. Relative ones begin at dir, or at the current folder if dir
// is empty.
func (a attachment) find(dir string, input json.RawMessage) ([]string, error) {
	paths, isPattern, err := a.path.Expand(input, escapeValue)
	if err == nil && isPattern {
		paths, err = expandPattern(dir, paths[0])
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

// expandPattern returns the files and folders that a glob pattern selects. A relative pattern and
// its results begin at dir. An unreadable folder is an error.
func expandPattern(dir, pattern string) ([]string, error) {
	prefix := ""
	if dir != "" && !filepath.IsAbs(pattern) {
		prefix = strings.TrimSuffix(dir, "/") + "/"
	}
	var readErr error
	paths, err := glob.Expand(escapeValue(prefix)+pattern, func(err error) { readErr = cmp.Or(readErr, err) })
	if err := cmp.Or(err, readErr); err != nil {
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
