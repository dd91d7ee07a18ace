package main

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/internal/api"
	"farm/internal/base/zones"
)

// version is the version of this build. The linker sets it: -ldflags "-X
// main.version=v1.2.3".
var version = ""

// versionText returns version, or the version of the main module or its replacement, or "(devel)".
func versionText() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		module := cmp.Or(info.Main.Replace, &info.Main)
		return module.Version
	}
	return "(devel)"
}

// printVersion prints one line. Scripts take its words by their positions, so new words go to the
// end.
func (a *app) printVersion() {
	fmt.Fprintf(a.io.Out, "farm %s %s %s/%s %s feature level %d\n",
		versionText(), runtime.Version(), runtime.GOOS, runtime.GOARCH, zones.Describe(), api.NewestLevel)
}

func (a *app) versionCommand() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "print the version", UsageText: "farm version",
		Description: "The line names the time zone database that schedules and cells use on this machine. That is the database of " +
			"the system, unless the built-in one is newer or the system has none. ZONEINFO selects another folder or zip file. " +
			"The line ends with the highest feature level that this version supports; \"farm status\" shows the level of a farm.",
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			a.printVersion()
			return nil
		}),
	}
}
