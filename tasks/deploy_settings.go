package tasks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A version inherits no setting, so a forgotten flag changes all calls. This file has the warning about that.

// maxDroppedSettings is the number of settings that the warning names.
const maxDroppedSettings = 20

// hiddenFlags returns schema.Description.Flags.
func (d *Deployment) hiddenFlags(tags []string) []string {
	flags := slices.Concat(flagsForKeys("--file", d.Shared), flagsForKeys("--file", d.Files), flagsFor("--tags", tags))
	return slices.Sorted(slices.Values(flags))
}

// flags returns the sorted settings of a version. They lack their values, which can be secrets, and which change on purpose.
func (v version) flags() []string {
	i := newDeployment(v.Deployment)
	flags := slices.Concat(v.description.Flags, flagsFor("--use", i.Grants),
		flagsForKeys("--arg", i.Args), flagsForKeys("--label", i.Labels), flagsForKeys("--resource", i.Resources))
	isSet := map[string]bool{
		"--cpus": i.CPUs > 0, "--memory": i.Memory > 0, "--slots": i.Slots > 0,
		"the type in --ns": i.Type != "",
		"all files":        i.SharedBytes > 0, // a version of release 0.7 does not know their names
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

// droppedSettings returns a warning if the next version lacks settings of the present one.
func droppedSettings(present, next version) []string {
	kept := next.flags()
	// In a rollback to a version of release 0.7, absent names do not mean absent files.
	hasUnnamedFiles := len(next.description.Flags) == 0 && next.GetProgram().GetAttached().GetShared() != nil
	dropped := slices.DeleteFunc(present.flags(), func(flag string) bool {
		_, isKept := slices.BinarySearch(kept, flag)
		mayBeKept := hasUnnamedFiles && strings.HasPrefix(flag, "--file ")
		return isKept || mayBeKept
	})
	if len(dropped) == 0 {
		return nil
	}
	if more := len(dropped) - maxDroppedSettings; more > 0 {
		dropped = append(dropped[:maxDroppedSettings], fmt.Sprintf("and %d more", more))
	}
	const text = "the new version drops these settings of version %d: %s; a version inherits nothing, so deploy again with them if the calls need them"
	return []string{fmt.Sprintf(text, present.Version, strings.Join(dropped, ", "))}
}
