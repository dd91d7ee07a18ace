// Package backup has the commands that save a farm to a file and restore it.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/backup"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

type actions struct {
	io      *console.Streams
	farm    *connect.Connector
	version string
}

// Commands returns the commands of this package. version is the version of this build.
func Commands(streams *console.Streams, farm *connect.Connector, version string) []*cli.Command {
	a := &actions{io: streams, farm: farm, version: version}
	return []*cli.Command{a.backupCommand(), a.restoreCommand()}
}

func (a *actions) backupCommand() *cli.Command {
	return &cli.Command{
		Name: "backup", Usage: "save the whole farm to a file",
		UsageText: "farm backup [--key KEY] [flags] FILE\nfarm backup --keep N [--key KEY] [flags] FOLDER\nfarm backup --data DIR,DIR,DIR [--key KEY] [flags] FILE\nfarm backup VERB [flags] FILE",
		Description: "The backup contains everything that the farm has acknowledged before. It is compressed and has checksums. The " +
			"file appears when it is complete, and only you can read it. An existing FILE must be a backup or empty. FILE may be - for standard output. In a FOLDER, the " +
			"file is named after the farm and the time. The command needs a token with the role admin.\n\n" +
			"With --data, read the data folders of stopped nodes instead of a running farm, for example after they have ended with exit code 73. " +
			"The command changes no folder, needs no token, and works on copies in TMPDIR. It replays the log up to the first entry at which the scheduler " +
			"panics. Give it the folders of all nodes. It warns if they cannot prove that the backup is complete, which takes a majority of the voters.",
		Subcommands: []*cli.Command{a.backupVerifyCommand(), a.backupKeyCommand()},
		Flags: cmdline.ClientFlags(
			&cli.StringSliceFlag{Name: "data", Usage: "read the data `FOLDERS` of stopped nodes, separated by commas, or the folder of a local farm; may be repeated"},
			&cli.StringSliceFlag{Name: "key", Usage: "encrypt for `KEY`: a public key (age1…) or a file with keys; may be repeated"},
			&cli.IntFlag{Name: "keep", Usage: "afterwards remove all but the newest `N` backups of this farm from FOLDER"}),
		Action: func(c *cli.Context) error {
			args, err := cmdline.WantArgs(c, 1, 1)
			switch {
			case err != nil:
				return err
			case args[0] == "":
				return usage.Errorf("backup: the name of the file is empty")
			case c.IsSet("keep") && c.Int("keep") < 1:
				return usage.Errorf("backup: --keep must be at least 1")
			case args[0] == "-" && (c.IsSet("keep") || c.Bool("json")):
				return usage.Errorf("backup: --keep, --json and -o do not work with standard output")
			case args[0] == "-" && a.io.OutTerm:
				return usage.Errorf("backup: a terminal cannot show a backup: name a file, or redirect the output")
			}
			keys, err := backupKeys(c)
			if err != nil {
				return err
			}
			if c.IsSet("data") {
				return a.runStoppedBackup(c, args[0], keys)
			}
			a.farm.OnlyReads = true
			return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
				description, path, err := a.save(ctx, runningFarm{conn.Client}, c, args[0], keys)
				if err != nil {
					return err
				}
				return a.printSaved(c, description, jsonBackup(description, path))
			})
		},
	}
}

// saver writes a backup of a running or a stopped farm. Its methods mirror the functions of package
// backup.
type saver interface {
	Save(ctx context.Context, w io.Writer, keys ...backup.AgeKey) (*backup.Description, error)
	SaveFile(ctx context.Context, path string, keys ...backup.AgeKey) (*backup.Description, error)
	SaveInFolder(ctx context.Context, dir string, keep int, keys ...backup.AgeKey) (*backup.Description, string, error)
}

type runningFarm struct{ client *tasks.Client }

func (f runningFarm) Save(ctx context.Context, w io.Writer, keys ...backup.AgeKey) (*backup.Description, error) {
	return backup.Save(ctx, f.client, w, keys...)
}

func (f runningFarm) SaveFile(ctx context.Context, path string, keys ...backup.AgeKey) (*backup.Description, error) {
	return backup.SaveFile(ctx, f.client, path, keys...)
}

func (f runningFarm) SaveInFolder(ctx context.Context, dir string, keep int, keys ...backup.AgeKey) (*backup.Description, string, error) {
	return backup.SaveInFolder(ctx, f.client, dir, keep, keys...)
}

// save writes a backup to path, which is a file, a folder, or "-" for standard output. It returns
// the name of the file for messages.
func (a *actions) save(ctx context.Context, farm saver, c *cli.Context, path string, keys []backup.AgeKey) (description *backup.Description, file string, err error) {
	switch {
	case path == "-":
		if err = a.io.MakeOutPrivate(); err == nil {
			description, err = farm.Save(ctx, a.io.Out, keys...)
		}
		path = "standard output"
	case c.IsSet("keep") || connect.IsFolder(path) || strings.HasSuffix(path, "/"):
		description, path, err = farm.SaveInFolder(ctx, path, c.Int("keep"), keys...)
	default:
		description, err = farm.SaveFile(ctx, path, keys...)
	}
	if err != nil {
		return nil, "", fmt.Errorf("backup: %w", err)
	}
	return description, path, nil
}

func (a *actions) printSaved(c *cli.Context, description *backup.Description, asJSON BackupJSON) error {
	return a.io.PrintObject(c.Bool("json"), asJSON, func() {
		a.io.Message("saved %s to %s", backupText(description), asJSON.File)
		if description.Secured && !description.Encrypted {
			a.io.Message("the backup contains all data and the key of the farm's authority: keep it secret, or encrypt it with --key")
		}
	})
}

func (a *actions) backupVerifyCommand() *cli.Command {
	return &cli.Command{
		Name: "verify", Usage: "check that a backup can be restored", UsageText: "farm backup verify [--key FILE] [--json] FILE",
		Description: "Restore the backup into a temporary folder in TMPDIR, compare all checksums, and read its tasks, variables " +
			"and schedules. The command needs no farm. FILE may be - for standard input.",
		Flags: append([]cli.Flag{decryptFlag()}, cmdline.JSONFlags()...),
		Action: func(c *cli.Context) error {
			return a.withBackupReader(c, func(r io.Reader, keys []backup.AgeKey) error {
				inventory, err := backup.Verify(c.Context, r, keys...)
				if err != nil {
					return err
				}
				return a.io.PrintObject(c.Bool("json"), jsonInventory(inventory, c.Args().First()), func() { fmt.Fprintf(a.io.Out, "sound: %s\n", inventoryText(inventory)) })
			})
		},
	}
}

func (a *actions) backupKeyCommand() *cli.Command {
	return &cli.Command{
		Name: "key", Usage: "create a key for encrypted backups", UsageText: "farm backup key FILE",
		Description: "Write a secret key to a new file, and print its public key. The public key is enough to take backups. Nobody " +
			"can restore them without the file, so keep it away from the farm. Keys from age-keygen work too.",
		Action: func(c *cli.Context) error {
			secret, public, keyErr := backup.NewKey()
			content := func(*cli.Context) (string, error) { return "# public key: " + public + "\n" + secret, keyErr }
			write := cmdline.WriteSecret(a.io, content)
			err := write(c)
			// With "-", standard output has the public key already.
			if err == nil && c.Args().First() != "-" {
				fmt.Fprintln(a.io.Out, public)
			}
			return err
		},
	}
}

func decryptFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "key", Usage: "decrypt with the secret key in `FILE`; may be repeated"}
}

// backupKeys returns the keys of --key.
func backupKeys(c *cli.Context) (all []backup.AgeKey, err error) {
	for _, value := range c.StringSlice("key") {
		if strings.Contains(value, "AGE-SECRET-KEY-") {
			return nil, usage.Errorf("--key: put a secret key into a file, because other users can see command lines")
		}
		keys, err := readBackupKeys(value)
		if err != nil {
			return nil, usage.Errorf("--key %q: %v", value, err)
		}
		all = append(all, keys...)
	}
	return all, nil
}

// readBackupKeys returns the keys of one value of --key, which is a file or a public key ("age1…").
func readBackupKeys(value string) ([]backup.AgeKey, error) {
	f, err := os.Open(value)
	switch {
	case err == nil:
		defer f.Close()
		return backup.ReadKeys(f)
	case value == "" || strings.HasPrefix(value, "age1"):
		return backup.ReadKeys(strings.NewReader(value))
	}
	return nil, usage.MissingFile(err)
}

// withBackupReader calls read with the backup that the only argument names, and with the keys of
// --key.
func (a *actions) withBackupReader(c *cli.Context, read func(io.Reader, []backup.AgeKey) error) error {
	args, err := cmdline.WantArgs(c, 1, 1)
	if err != nil {
		return err
	}
	keys, err := backupKeys(c)
	if err != nil {
		return err
	}
	name, in := "standard input", a.io.In
	if args[0] != "-" {
		f, err := os.Open(args[0])
		if err != nil {
			return usage.MissingFile(err)
		}
		defer f.Close()
		name, in = args[0], f
	}
	err = read(in, keys)
	// An error about the content of the backup gets the name of the file.
	for _, fileErr := range []error{backup.ErrNotBackup, backup.ErrDamaged, backup.ErrNewer, backup.ErrKey} {
		if errors.Is(err, fileErr) {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return err
}

func backupText(description *backup.Description) string {
	return fmt.Sprintf("farm %s as of %s (log entry %d)", description.Cluster, description.Taken.UTC().Format(time.RFC3339), description.Index)
}

func inventoryText(inventory *backup.Inventory) string {
	return fmt.Sprintf("%s; namespaces: %d, schedules: %d, tasks: %d queued, %d running", backupText(&inventory.Description), inventory.Namespaces, inventory.Schedules, inventory.Tasks.Queued, inventory.Tasks.Running)
}

// BackupJSON describes a backup as JSON.
type BackupJSON struct {
	File       string         `json:"file" about:"path of the backup"`
	Cluster    string         `json:"cluster" about:"ID of the farm that was saved"`
	Taken      string         `json:"taken" about:"time of the backup"`
	Index      uint64         `json:"index" about:"last log entry in the backup"`
	Level      int            `json:"level" about:"feature level of the farm"`
	Version    string         `json:"version" about:"version of the node that sent the backup"`
	Secured    bool           `json:"secured" about:"whether it contains tokens and the key of the farm's authority"`
	Encrypted  bool           `json:"encrypted" about:"whether the file is encrypted"`
	StateBytes int64          `json:"state_bytes" about:"size before compression"`
	Content    *inventoryJSON `json:"content,omitempty" about:"only for verify and restore: content of the backup"`
	StoppedAt  uint64         `json:"stopped_at,omitempty" about:"only with --data: log entry at which the scheduler panics, and before which the backup ends"`
	Doubt      string         `json:"doubt,omitempty" about:"only with --data: the reason why acknowledged changes may be missing"`
}

type inventoryJSON struct {
	Namespaces int             `json:"namespaces" about:"number of namespaces"`
	Schedules  int             `json:"schedules" about:"number of schedules"`
	Tasks      view.CountsJSON `json:"tasks" about:"numbers of tasks"`
	Paused     bool            `json:"paused,omitempty" about:"whether the restored farm begins paused"`
}

func jsonBackup(description *backup.Description, file string) BackupJSON {
	return BackupJSON{File: file, Cluster: description.Cluster, Taken: view.Time(description.Taken), Index: description.Index, Level: description.Level, Version: description.Version,
		Secured: description.Secured, Encrypted: description.Encrypted, StateBytes: description.StateBytes}
}

func jsonInventory(inventory *backup.Inventory, file string) BackupJSON {
	out := jsonBackup(&inventory.Description, file)
	out.Content = &inventoryJSON{Namespaces: inventory.Namespaces, Schedules: inventory.Schedules, Tasks: view.CountsJSON(inventory.Tasks), Paused: inventory.Paused}
	return out
}
