package tasks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/tasks/internal/payload"
)

// A new version of a deployment inherits no setting from the present one, so a forgotten flag would
// change all calls. This file refuses a version that drops a setting on which calls can depend.
// Each setting is named like its flag, as in "--arg rate".

// maxDroppedSettings is the number of settings that the warning names.
const maxDroppedSettings = 20

// allFiles stands for the files of a version of release 0.7, which does not know their names.
const allFiles = "all files"

// hasUnnamedFiles reports whether a version has shared files, but its description lacks their
// names.
func (v version) hasUnnamedFiles() bool {
	return v.GetProgram().GetAttached().GetShared() != nil && !slices.ContainsFunc(v.description.Flags, isFileFlag)
}

func isFileFlag(flag string) bool { return strings.HasPrefix(flag, "--file ") }

// hiddenFlags returns the settings that the farm's record of a version does not show: the names of
// the files, and the build tags. The description of the program keeps them.
func (d *Deployment) hiddenFlags(tags []string) []string {
	flags := slices.Concat(flagsForKeys("--file", d.Shared), flagsForKeys("--file", d.Files), flagsFor("--tags", tags))
	return slices.Sorted(slices.Values(flags))
}

// flags returns the sorted settings of a version. They lack their values, which can be secrets, and
// which change on purpose.
func (v version) flags() []string {
	info := newDeployment(v.Deployment)
	flags := slices.Concat(v.description.Flags, flagsFor("--use", info.Grants),
		flagsForKeys("--arg", info.Args), flagsForKeys("--label", info.Labels), flagsForKeys("--resource", info.Resources))
	isSet := map[string]bool{
		"--cpus": info.CPUs > 0, "--memory": info.Memory > 0, "--slots": info.Slots > 0,
		"the type in --ns": info.Type != "",
		allFiles:           v.hasUnnamedFiles(),
	}
	for flag := range isSet {
		if isSet[flag] {
			flags = append(flags, flag)
		}
	}
	slices.Sort(flags)
	return flags
}

func flagsFor(flag string, values []string) (flags []string) {
	for _, value := range values {
		flags = append(flags, flag+" "+value)
	}
	return flags
}

func flagsForKeys[V any](flag string, values map[string]V) []string {
	return flagsFor(flag, slices.Collect(maps.Keys(values)))
}

// droppedSettings refuses each setting that the next version lacks, if its loss can change a
// result. One warning names the other dropped settings. readers is nil for a rollback, which
// restores the settings together with their code.
func droppedSettings(present, next version, readers func() payload.Readers) (refusals, warnings []string) {
	presentFlags, nextFlags := present.flags(), next.flags()
	hasFiles := next.GetProgram().GetAttached().GetShared() != nil
	dropped := slices.DeleteFunc(slices.Clone(presentFlags), func(flag string) bool {
		// If one version does not know the names of its files, any files count as the same.
		mayBeKept := (flag == allFiles && hasFiles) || (isFileFlag(flag) && next.hasUnnamedFiles())
		return mayBeKept || slices.Contains(nextFlags, flag)
	})
	var harmless []string
	// A version with as many files as before may only have given them other names.
	replacesFiles := countFiles(nextFlags) >= countFiles(presentFlags)
	for _, flag := range dropped {
		if readers != nil && changesResults(flag, readers, replacesFiles, newDeployment(next.Deployment).Args) {
			refusals = append(refusals, flag+": the present version has this setting, and a new version inherits nothing: repeat it")
		} else {
			harmless = append(harmless, flag)
		}
	}
	if len(harmless) == 0 {
		return refusals, nil
	}
	if more := len(harmless) - maxDroppedSettings; more > 0 {
		harmless = append(harmless[:maxDroppedSettings], fmt.Sprintf("and %d more", more))
	}
	return refusals, []string{fmt.Sprintf("the new version drops these settings of version %d: %s", present.Version, strings.Join(harmless, ", "))}
}

func countFiles(flags []string) int {
	return len(slices.DeleteFunc(slices.Clone(flags), func(flag string) bool { return !isFileFlag(flag) }))
}

// changesResults reports whether a call could notice the loss of a setting. Labels and resources
// only decide where and when it runs. A file can give way to a file with another name, as the rates
// of January do to those of February, unless the code or an argument still has the old name.
func changesResults(flag string, readers func() payload.Readers, replacesFiles bool, args map[string]string) bool {
	switch kind, name, _ := strings.Cut(flag, " "); kind {
	case "--arg":
		return readers().MayReadArg(name)
	case "--file":
		isInArg := slices.ContainsFunc(slices.Collect(maps.Values(args)), func(value string) bool { return strings.Contains(value, name) })
		return !replacesFiles || isInArg || readers().Mentions(name)
	case "--use", "--tags":
		return true
	}
	return flag == allFiles
}
