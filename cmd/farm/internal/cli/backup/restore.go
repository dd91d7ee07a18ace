package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/backup"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/command/argv"
	"farm/tasks"
)

func (a *actions) restoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "create a new farm from a backup, or bring back one namespace",
		UsageText: "farm restore --data DIR [--secret FILE | --keep-tokens] [flags] FILE\nfarm restore [--dir .farm] [flags] FILE\nfarm restore --ns NS [--as NS | --timers WHICH] [flags] FILE\n" +
			"farm restore --unpause [--dir .farm] [flags]",
		Description: "With --data, fill the empty data folder of one node. Then start all nodes as usual, the others with empty folders. " +
			"Without --data, create the folder of a local farm. FILE may be - for standard input.\n\n" +
			"The new farm refuses the nodes and the running clients and workers of the original. Schedules skip the time since " +
			"the backup, and the command names their skipped runs. With a new secret, nobody can connect with an earlier token, but its tasks and schedules keep their rights.\n\n" +
			"If the backup has unfinished tasks, loops or schedules, the new farm begins paused, so that it repeats nothing that the original has done since. " +
			"It starts no task or schedule, lets no work expire, and takes no new work or data. You can read, " +
			"cancel and remove, and then end the pause with --unpause, which needs the role admin.\n\n" +
			"With --ns, copy one namespace into a running farm, where it must not exist. Its timers return with it. " +
			"If a timer has become due since the backup, it may have fired, so the command then needs --timers. A copy with --as gets no timers.",
		Flags: cmdline.ClientFlags(
			&cli.StringFlag{Name: "data", Usage: "make `FOLDER` the data folder of the first node"},
			&cli.StringFlag{Name: "id", Usage: "call the first node `NAME`; needed if it starts with --id (default: a new name)"},
			&cli.StringFlag{Name: "secret", Usage: "secure the new farm with the new secret in `FILE` (\"farm secret create\")"},
			&cli.BoolFlag{Name: "keep-tokens", Usage: "accept the tokens in the backup, even those that were revoked since"},
			&cli.StringFlag{Name: "dir", Usage: "create a local farm in `FOLDER`", Value: connect.LocalDir},
			&cli.StringFlag{Name: "interrupted", Usage: "treat tasks that were running in this `WAY`: queue them again, or fail them", Value: "queue"},
			&cli.BoolFlag{Name: "paused", Usage: "begin paused even if the backup has no unfinished work"},
			&cli.BoolFlag{Name: "unpause", Usage: "end the pause of a restored farm, and read no backup"},
			&cli.StringFlag{Name: "ns", Usage: "restore only the namespace `NS`, into a running farm"},
			&cli.StringFlag{Name: "as", Usage: "give the restored namespace the name `NS`"},
			&cli.StringFlag{Name: "timers", Usage: "restore `WHICH` timers of the namespace: all (those that are due run now), future or none"},
			decryptFlag()),
		Action: func(c *cli.Context) error {
			if c.Bool("unpause") {
				return a.unpause(c)
			}
			if err := checkRestoreFlags(c); err != nil {
				return err
			}
			return a.withBackupReader(c, func(r io.Reader, keys []backup.AgeKey) error {
				if c.IsSet("ns") {
					return a.restoreNamespace(c, r, keys)
				}
				return a.restoreFarm(c, r, keys)
			})
		},
	}
}

func checkRestoreFlags(c *cli.Context) error {
	for _, flag := range []string{"data", "dir", "ns", "as"} {
		if c.IsSet(flag) && c.String(flag) == "" {
			return usage.Errorf("restore: --%s is empty", flag)
		}
	}
	exclusive := [][2]string{{"data", "dir"}, {"ns", "data"}, {"ns", "dir"}, {"ns", "interrupted"}, {"ns", "paused"}, {"as", "timers"}}
	for _, pair := range exclusive {
		if c.IsSet(pair[0]) && c.IsSet(pair[1]) {
			return usage.Errorf("restore: use either --%s or --%s", pair[0], pair[1])
		}
	}
	dependent := []struct{ flag, needs string }{{"id", "data"}, {"secret", "data"}, {"keep-tokens", "data"}, {"as", "ns"}, {"timers", "ns"}}
	for _, rule := range dependent {
		if c.IsSet(rule.flag) && !c.IsSet(rule.needs) {
			return usage.Errorf("restore: --%s needs --%s", rule.flag, rule.needs)
		}
	}
	if c.String("addr") != "" && !slices.ContainsFunc([]string{"ns", "data", "dir"}, c.IsSet) {
		return usage.Errorf("restore: a backup cannot replace the running farm at %s: create a new farm with --data or --dir, or name a namespace with --ns", c.String("addr"))
	}
	for _, flag := range []string{"ns", "as"} {
		if err := connect.RefuseGroup(c.String(flag), "the command restores one namespace or the whole farm"); err != nil {
			return err
		}
	}
	if way := c.String("interrupted"); way != "queue" && way != "fail" {
		return usage.Errorf("restore: --interrupted must be queue or fail, not %q", way)
	}
	return nil
}

// restoreFarm creates a local farm, or with --data the data folder of one node, from a backup.
func (a *actions) restoreFarm(c *cli.Context, r io.Reader, keys []backup.AgeKey) error {
	options := backup.RestoreOptions{
		Keys:            keys,
		FailInterrupted: c.String("interrupted") == "fail",
		NodeID:          c.String("id"),
		KeepTokens:      c.Bool("keep-tokens"),
		Paused:          c.Bool("paused"),
	}
	secret, err := cmdline.TokenFromFlags(c, "secret")
	if err != nil {
		return err
	}
	if secret != nil {
		options.Secret = secret.Text()
	}
	restore, dir := backup.RestoreLocal, c.String("dir")
	nextStep := fmt.Sprintf(`"farm dev --dir %s" starts the new farm`, dir)
	if c.IsSet("data") {
		restore, dir = backup.Restore, c.String("data")
		nextStep = fmt.Sprintf("start the node in %s, and the other nodes with empty folders", dir)
	}
	inventory, err := restore(a.io.WithWarnings(c.Context), r, dir, options)
	if errors.Is(err, backup.ErrNotEmpty) {
		return fmt.Errorf("%w: %w", tasks.ErrConflict, err)
	} else if err != nil {
		return err
	}
	return a.io.PrintObject(c.Bool("json"), jsonInventory(inventory, c.Args().First()), func() {
		a.io.Message("restored %s", inventoryText(inventory))
		if c.IsSet("data") && !inventory.Secured && secret == nil {
			a.io.Message("the new farm is open, like the original")
		}
		a.io.Message("%s", nextStep)
	})
}

func (a *actions) unpause(c *cli.Context) error {
	for _, flag := range []string{"data", "id", "secret", "keep-tokens", "interrupted", "paused", "ns", "as", "timers", "key"} {
		if c.IsSet(flag) {
			return usage.Errorf("restore: --unpause acts on the running farm, and does not work with --%s", flag)
		}
	}
	if c.NArg() > 0 {
		return usage.Errorf("restore: --unpause acts on the running farm, and takes no file")
	}
	a.farm.OnlyReads = true // the command must not create a farm
	if dir := c.String("dir"); c.IsSet("dir") {
		if !connect.IsFolder(filepath.Join(dir, "n1")) { // the data folder of the first node
			return usage.Errorf("restore: --dir: %s has no local farm", dir)
		}
		// Make With connect to the farm in --dir, and not to that of the current folder.
		a.farm.Connect = func(ctx context.Context, _ string) (*connect.Connection, error) {
			return a.farm.ConnectLocal(ctx, dir)
		}
	}
	return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
		if err := conn.Unpause(ctx); err != nil {
			return err
		}
		a.io.Message("the farm is not paused any more")
		return nil
	})
}

// restoreNamespace copies one namespace from a backup into the running farm.
func (a *actions) restoreNamespace(c *cli.Context, r io.Reader, keys []backup.AgeKey) error {
	from := c.String("ns")
	options := backup.NamespaceOptions{Keys: keys, As: c.String("as"), Timers: backup.Timers(c.String("timers"))}
	return a.farm.With(c, func(ctx context.Context, conn *connect.Connection) error {
		version, err := backup.RestoreNamespace(a.io.WithWarnings(ctx), conn.Client, r, from, options)
		if choice, needsChoice := errors.AsType[*backup.ChoiceError](err); needsChoice {
			return fmt.Errorf("%w: %s%s", tasks.ErrConflict, choice.Cause, commandsFor(c, choice.Ways))
		} else if err != nil {
			return err
		}
		a.io.Message("namespace %s has the content of %s at version %d", cmp.Or(options.As, from), from, version)
		return nil
	})
}

// commandsFor returns one line for each choice about the timers of a namespace, with the whole
// command that makes this choice.
func commandsFor(c *cli.Context, ways []backup.Way) (lines string) {
	common := []string{"farm", "restore", "--ns", c.String("ns")}
	if c.IsSet("addr") {
		common = append(common, "--addr", c.String("addr"))
	}
	for _, key := range c.StringSlice("key") {
		common = append(common, "--key", key)
	}
	for _, way := range ways {
		command := slices.Concat(common, []string{"--timers", string(way.Timers), c.Args().First()})
		lines += fmt.Sprintf("\n%s: %s", way.Purpose, argv.Quote(command))
	}
	return lines
}
