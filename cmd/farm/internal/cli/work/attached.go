package work

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/chunk/bundle"
	"farm/internal/command/argv"
	"farm/internal/credential"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/tasks"
)

// This file handles the files of programs and commands, in both directions: --file sends files into
// the private folder of a run, and --out-dir fetches the files that the run has created there. It
// has the flags, the downloads, and the messages about both. files.go reads the files of cells.

// HomeAdvice tells how to get the files that a task writes below HOME.
const HomeAdvice = "--out-dir gets only those in the current folder, and \"farm run --here\" uses your own HOME"

// TellDiscarded warns of files that the farm has not kept. file is one of them.
func TellDiscarded(streams *console.Streams, task, file string) {
	if strings.HasPrefix(file, bundle.InHome) {
		streams.Message("warning: farm has discarded the files in the private HOME, such as %q of task %s; %s", file, task, HomeAdvice)
		return
	}
	streams.Message("warning: farm has discarded the created files, such as %q of task %s; to get them, run the work again with --out-dir FOLDER or --keep-files", file, task)
}

// TellOfPrivateFolder explains to the user of a program or command why it lacks a file. It does
// nothing for other kinds.
func TellOfPrivateFolder(streams *console.Streams, kind kinds.Name) {
	if kind == kinds.Program || kind == kinds.Command {
		streams.Message("a %s runs in a private folder on a worker, without your files: --file sends a file or folder to every task, "+
			"--files one file to each input of a job, and --use asks for a folder that the worker grants", kind)
	}
	if kind == kinds.Command {
		streams.Message(`"farm run --here" runs it in your folder instead`)
	}
}

// OutDirFlag returns the flag for the folder into which created files are written.
func OutDirFlag(to *string) cli.Flag {
	return &cli.StringFlag{Name: "out-dir", Destination: to, Usage: "write the files that a program or command has created into `FOLDER`. " +
		"They replace only files that the run has received, or that farm has written and nobody has changed"}
}

// OverwriteFlag returns the flag that lets --out-dir replace any file. It changes the context of
// its command.
func OverwriteFlag() cli.Flag {
	return &cli.BoolFlag{Name: "overwrite", Usage: "with --out-dir: replace any existing file, instead of reporting a conflict",
		Action: func(c *cli.Context, on bool) error {
			if on {
				c.Context = tasks.WithOverwrite(c.Context)
			}
			return nil
		}}
}

// OverwriteAdvice names the command that replaces the user's files after a conflict. fetch is that
// command up to its flags.
func OverwriteAdvice(dir, id string, fetch ...string) string {
	return "to replace your files: " + argv.Quote(append(fetch, "--out-dir", dir, "--overwrite", id))
}

// AdviseOverwrite adds OverwriteAdvice to a conflict of the files of a task or loop. It returns
// other errors, and nil, unchanged.
func AdviseOverwrite(err error, dir, id string) error {
	if !errors.Is(err, tasks.ErrFileConflict) {
		return err
	}
	return fmt.Errorf("%w; %s", err, OverwriteAdvice(dir, id, "farm", "task", "wait"))
}

// KeepFilesFlag returns the flag that asks for the created files, or discards them. later is the
// command that fetches them.
func KeepFilesFlag(keep, discard *bool, later string) cli.Flag {
	return &cli.BoolFlag{Name: "keep-files", Destination: keep,
		Usage: fmt.Sprintf("farm keeps the files that a program or command creates, and %q writes them later. --keep-files=false discards them. "+
			"With --keep-files or --out-dir they can use all of the farm's space for files, instead of half", later),
		Action: func(_ *cli.Context, on bool) error {
			*discard = !on
			return nil
		}}
}

// KeepFailedFilesFlag returns the flag that makes the farm keep the files of failed runs too.
func KeepFailedFilesFlag(to *bool) cli.Flag {
	return &cli.BoolFlag{Name: "keep-failed-files", Usage: "like --keep-files, but also keep the files of a run that fails. --out-dir writes them into its folder " + tasks.FailedFolder, Destination: to}
}

// UseFlag returns the flag with which a task asks for grants.
func UseFlag(to *[]string) cli.Flag {
	return cmdline.ListFlag("use", "let a program or command use `GRANT`: network, read:NAME or write:NAME. It then runs only on workers with this --grant; may be repeated", func(all []string) error {
		*to = all
		if _, err := kinds.GrantNeeds(all); err != nil {
			return fmt.Errorf("is not valid: %w", err)
		}
		return nil
	})
}

// SharedFiles returns the files and folders of the --file flags of a program or command, as in
// tasks.Task.Shared.
func SharedFiles(flags []string) (shared map[string]string, err error) {
	for _, flag := range flags {
		name, path := parseFileFlag(flag)
		if name == "" || path == "" {
			return nil, usage.Errorf("--file %q is not FILE or NAME=FILE", flag)
		}
		if _, err := os.Stat(path); err != nil {
			return nil, usage.MissingFile(err)
		}
		name = filepath.Clean(name)
		if !filepath.IsLocal(name) {
			return nil, usage.Errorf("--file: the name %q leads outside the folder of the task; NAME=FILE sets another one", name)
		}
		if _, twice := shared[name]; twice {
			return nil, usage.Errorf("--file: two files have the name %q; NAME=FILE gives one of them another name", name)
		}
		if shared == nil {
			shared = map[string]string{}
		}
		shared[name] = path
	}
	return shared, nil
}

// TellOmitted tells the user which parts of the folders in shared, a result of SharedFiles, farm
// does not send.
func TellOmitted(streams *console.Streams, shared map[string]string) {
	var sources []bundle.Source
	for _, name := range slices.Sorted(maps.Keys(shared)) {
		sources = append(sources, bundle.Source{Name: name, Path: shared[name], Project: true})
	}
	list, err := bundle.Scan(sources...)
	if err == nil && len(list.Omitted()) > 0 { // an error is left to the submission
		streams.Message("--file leaves out %.200s; --file NAME=FOLDER sends such a folder too", strings.Join(list.Omitted(), " and "))
	}
}

// CheckOutDir returns an error if the value of --out-dir, which can be "", cannot be a folder for
// created files. The folder need not exist yet.
func CheckOutDir(dir string) error {
	switch info, err := os.Stat(dir); {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return usage.Errorf("--out-dir: %v", err)
	case err == nil && !info.IsDir():
		return usage.Errorf("--out-dir: %s is a file, not a folder", dir)
	}
	if dir == "" {
		return nil
	}
	if err := bundle.CheckOutDir(dir, credential.PossiblePlaces()...); err != nil {
		return usage.Errorf("--out-dir: %v", err)
	}
	return nil
}

// TellSaved tells the user how many files the command has written into a folder.
func TellSaved(streams *console.Streams, conn *connect.Connection, dir string) {
	TellWritten(streams, conn.Transfers(), dir)
}

// savedSince returns the files that the command has written since an earlier result of Transfers.
func savedSince(conn *connect.Connection, before tasks.Transfers) tasks.Transfers {
	now := conn.Transfers()
	return tasks.Transfers{SavedFiles: now.SavedFiles - before.SavedFiles, SavedBytes: now.SavedBytes - before.SavedBytes}
}

// TellWritten tells the user how many files a folder has received, according to t.
func TellWritten(streams *console.Streams, t tasks.Transfers, dir string) {
	if t.SavedFiles == 0 {
		streams.Message("no file was written to %s: farm collects only the files that a task creates in its current folder", dir)
		return
	}
	streams.Message("wrote %s to %s", savedText(t), dir)
}

// TellSavedUntil is like TellSaved for a job whose results end at the unsuccessful input at
// position.
func TellSavedUntil(streams *console.Streams, conn *connect.Connection, dir, job string, position uint64) {
	streams.Message("wrote %s to %s, and no files of the inputs after input %d; \"farm job results --max-failures -1 --out-dir FOLDER %s\" writes the files of all successful inputs",
		savedText(conn.Transfers()), dir, position, job)
}

// SaveFiles writes the files of a successful task into a folder. If dir is "", it only names the
// command that does so. It warns if the farm has discarded files.
func SaveFiles(ctx context.Context, streams *console.Streams, conn *connect.Connection, task *tasks.Info, dir string) error {
	if task.Discarded != "" {
		TellDiscarded(streams, task.ID, task.Discarded)
	}
	if dir == "" {
		if task.CreatedBytes > 0 {
			streams.Message("the farm keeps the created files; \"farm task wait --out-dir FOLDER %s\" writes them", task.ID)
		}
		return nil
	}
	bar := streams.Progress(func() string {
		return "receiving " + resources.FormatSize(task.CreatedBytes) + TransferText(conn.Transfers())
	})
	before := conn.Transfers()
	err := conn.SaveFiles(ctx, task.ID, dir)
	bar.End()
	if err == nil {
		TellWritten(streams, savedSince(conn, before), dir)
	}
	return AdviseOverwrite(err, dir, task.ID)
}

// SaveFailedFiles is SaveFiles for a task that has not succeeded. Its failure stays the error of
// the command.
func SaveFailedFiles(ctx context.Context, streams *console.Streams, conn *connect.Connection, task *tasks.Info, dir string) {
	if task.CreatedBytes == 0 {
		return
	}
	if dir == "" {
		streams.Message("the farm keeps the files of the failed run; \"farm task wait --out-dir FOLDER %s\" writes them", task.ID)
		return
	}
	before := conn.Transfers()
	err := conn.SaveFiles(ctx, task.ID, dir)
	// After it has written the files, SaveFiles returns the task's own failure.
	if _, isSaved := errors.AsType[*tasks.TaskError](err); isSaved {
		TellWritten(streams, savedSince(conn, before), filepath.Join(dir, tasks.FailedFolder))
	} else if err != nil {
		streams.Message("%v", err)
	}
}

// ShowSending shows the progress of sending programs and files, until the caller ends it.
func ShowSending(streams *console.Streams, conn *connect.Connection) *console.Progress {
	return streams.Progress(func() string {
		if t := conn.Transfers(); t.Sent < t.ToSend {
			return SendingLine(t)
		}
		return ""
	})
}

// SendingLine returns the progress line for the time in which a command only sends files.
func SendingLine(t tasks.Transfers) string {
	return console.Gauge(t.Sent, t.ToSend) + TransferText(t)
}

// TransferText returns the end of a progress line, with the files that are on their way.
func TransferText(t tasks.Transfers) (text string) {
	if t.Sent < t.ToSend {
		text = fmt.Sprintf("  sent %s of %s", resources.FormatSize(t.Sent), resources.FormatSize(t.ToSend))
	}
	if t.Waiting != "" {
		text += "  " + t.Waiting
	}
	if t.SavedBytes+t.SavedFiles > 0 {
		text += "  got " + savedText(t)
	}
	return text
}

func savedText(t tasks.Transfers) string {
	return fmt.Sprintf("%d %s (%s)", t.SavedFiles, present.Noun(int(t.SavedFiles), "file"), resources.FormatSize(t.SavedBytes))
}
