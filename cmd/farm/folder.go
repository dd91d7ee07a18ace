package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"farm/localfarm"
)

// localDir is the name of the folder with the data of a local farm.
const localDir = ".farm"

// findFolder returns the path of the local farm for the current folder. The farm can be in
// this folder or in one above; the nearest one wins. If there is none, found is false, and
// path is the place for a new farm.
func findFolder() (path string, found bool) {
	if isFolder(localDir) {
		return localDir, true
	}
	dir, err := os.Getwd()
	if err != nil {
		return localDir, false
	}
	for parent := filepath.Dir(dir); parent != dir; parent = filepath.Dir(dir) {
		dir = parent
		if path := filepath.Join(dir, localDir); isFolder(path) && trusted(dir) && trusted(path) {
			return path, true
		}
	}
	return localDir, false
}

func isFolder(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// trusted reports whether findFolder may use a folder above the current one. It may not if
// everybody can write to the folder, as to /tmp, because then another user could have put a
// farm there.
func trusted(path string) bool {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&0o002 != 0 {
		return false
	}
	return filepath.Base(path) != localDir || int(st.Uid) == os.Geteuid()
}

// readingVerbs are the verbs that only read, or that manage the security of a farm. They can
// start an existing farm, but never create one.
var readingVerbs = []string{
	"status", "get", "gather", "logs", "ns list", "ns show", "ns history", "ns export", "node list",
	"task list", "task show", "task wait", "job list", "job show", "job wait", "job results", "job failures",
	"queue list", "queue show", "cron list", "cron show",
	"token create", "token list", "token remove", "token authority", "audit", "secure", "rotate",
}

// markReading returns next, and for readingVerbs an action that first sets onlyReads.
func (a *app) markReading(path string, next cli.ActionFunc) cli.ActionFunc {
	if !slices.Contains(readingVerbs, path) {
		return next
	}
	return func(c *cli.Context) error {
		a.onlyReads = true
		return next(c)
	}
}

// errNoFarm is the error of a verb that only reads when there is no farm.
var errNoFarm = fmt.Errorf("%w: neither this folder nor one above it has a local farm (\"farm dev\" starts one; --addr or %s selects another farm)", localfarm.ErrNotRunning, addrEnv)
