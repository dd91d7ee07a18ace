package backup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/backup"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/usage"
)

// runStoppedBackup saves the farm in the folders of --data. It ignores the address of a farm, which
// the operator's shell usually has in its environment.
func (a *actions) runStoppedBackup(c *cli.Context, path string, keys []backup.AgeKey) error {
	var dirs []string
	for _, value := range c.StringSlice("data") {
		if connect.IsFolder(value) { // its name can have a comma
			dirs = append(dirs, value)
		} else {
			dirs = append(dirs, strings.Split(value, ",")...)
		}
	}
	if slices.Contains(dirs, "") {
		return usage.Errorf("backup: --data has an empty name")
	}
	farm, err := backup.OpenStopped(c.Context, dirs...)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	defer farm.Close()
	farm.Version = a.version
	description, file, err := a.save(c.Context, farm, c, path, keys)
	if err != nil {
		return err
	}
	out := jsonBackup(description, file)
	out.StoppedAt, out.Doubt = farm.PanicEntry, farm.Doubt
	if err := a.printSaved(c, description, out); err != nil {
		return err
	}
	if !c.Bool("json") {
		a.reportReplay(farm)
	}
	if farm.Doubt != "" {
		a.io.Message("warning: acknowledged changes may be missing, because %s", farm.Doubt)
	}
	return nil
}

// reportReplay tells the user where the replay of the log has ended, and whether the backup is
// complete. farm.Doubt is the reason why acknowledged changes may be missing, or "".
func (a *actions) reportReplay(farm *backup.Stopped) {
	proven := "the folders prove that the backup has every acknowledged change"
	if farm.Panic == nil {
		a.io.Message("this version of farm has applied the whole log without a panic")
	} else {
		a.io.Message("the backup ends before log entry %d, because %v", farm.PanicEntry, farm.Panic)
		a.io.Message(`restore it with "farm restore --paused", and cancel or remove the work that has caused the panic before you end the pause`)
		proven += fmt.Sprintf(", if the nodes have ended at entry %d too", farm.PanicEntry)
	}
	if farm.Doubt == "" {
		a.io.Message("%s", proven)
	}
}
