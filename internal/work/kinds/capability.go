package kinds

import (
	"slices"
	"strconv"
	"strings"
)

// A capability is a string that a worker announces, and a need is a capability that a task
// requires. Its prefix tells its class, as in "handler:resize" or "arch:amd64". This file builds
// and parses the classes for handlers, kinds, architectures, feature levels, client folders and
// workers without a sandbox. label.go and grant.go have the other two.

// HandlerPrefix begins the capability that names a handler.
const HandlerPrefix = "handler:"

// kindPrefix begins the capability of a kind that only some workers run.
const kindPrefix = "kind:"

// Capability returns the capability that a worker needs for a task of the kind, with the given
// handler if the kind has one. It is empty for cells, which all workers run except those with
// handlers.
func (k *Kind) Capability(handler string) string {
	switch {
	case k.Has(HandlerName):
		return HandlerPrefix + handler
	case k.Name == Cell:
		return ""
	}
	return kindPrefix + string(k.Name)
}

// NameOf returns the name of the kind if a capability names one.
func NameOf(capability string) (name Name, ok bool) {
	text, ok := strings.CutPrefix(capability, kindPrefix)
	return Name(text), ok
}

// archPrefix begins the capability of a worker that runs programs for an architecture.
const archPrefix = "arch:"

// Architectures lists the values of GOARCH for which a program can be compiled, sorted.
var Architectures = []string{"amd64", "arm64"}

// ArchCapability returns the capability of a worker that runs programs for an architecture.
func ArchCapability(goarch string) string { return archPrefix + goarch }

// ArchOf returns the architecture if a capability names one.
func ArchOf(capability string) (goarch string, ok bool) {
	return strings.CutPrefix(capability, archPrefix)
}

// HandlerOf returns the name of the handler if a capability names one.
func HandlerOf(capability string) (name string, ok bool) {
	return strings.CutPrefix(capability, HandlerPrefix)
}

// HandlerIn returns the first handler that a list of capabilities names, or "".
func HandlerIn(capabilities []string) string {
	for _, c := range capabilities {
		if name, ok := HandlerOf(c); ok {
			return name
		}
	}
	return ""
}

// HasHandlers reports whether a list of capabilities names a handler. A worker with such a list is a
// program of the user, and runs only handlers.
func HasHandlers(capabilities []string) bool {
	for _, c := range capabilities {
		if _, ok := HandlerOf(c); ok {
			return true
		}
	}
	return false
}

// LevelCapability returns the capability of a worker machine that understands the work of a feature
// level. Work that a machine of an earlier level would misread must need it.
func LevelCapability(level uint64) string { return levelPrefix + strconv.FormatUint(level, 10) }

const levelPrefix = "level:"

// Work that uses a feature has the need level:N, with N from this list. Every worker meets
// these needs, but they cannot be dropped: stored tasks, schedules and deployments contain them,
// nodes recognize work by some of them, and nodes compare them when a request is repeated. So these
// numbers never change.
const (
	FirstNeededLevel = 3  // no task needs a lower level
	AttributesLevel  = 4  // a bundle whose files have their modes
	FailedFilesLevel = 4  // the option KeepFailedFiles
	LargeFilesLevel  = 5  // a bundle of more than a gibibyte
	MethodsLevel     = 6  // the call of a method
	ArgumentsLevel   = 6  // a message whose arguments lack their JSON, or travel in chunks
	DeploymentsLevel = 7  // each deployment, and the task that describes its program
	RepliesLevel     = 8  // a request or its reply, and a deployed program with replies or named timers
	OwnSlotsLevel    = 8  // a deployment with slots
	EngineLevel      = 10 // a task with a default engine
	ProductsLevel    = 12 // a task that gets products of earlier jobs; workers with handlers announce it too
	BlocksLevel      = 13 // a batch whose inputs and results are compressed, a task that reads such results, and a refold
	GroupsLevel      = 13 // a task with members, and one that gets the files of earlier jobs
)

// IsLevel reports whether a capability names a feature level.
func IsLevel(capability string) bool { return strings.HasPrefix(capability, levelPrefix) }

// folderPrefix begins the need of a task that runs in the folder of its client. No worker announces
// that capability. A worker counts as having it until it has looked for the folder.
const folderPrefix = "folder:"

// FolderNeed returns the need for the folder of a client.
func FolderNeed(id string) string { return folderPrefix + id }

// IsFolderNeed reports whether a need is a result of FolderNeed.
func IsFolderNeed(need string) bool { return strings.HasPrefix(need, folderPrefix) }

// FolderIn returns the first result of FolderNeed among the needs, or "".
func FolderIn(needs []string) string {
	for _, need := range needs {
		if IsFolderNeed(need) {
			return need
		}
	}
	return ""
}

// WithLevel returns sorted needs together with the capability of a level.
func WithLevel(needs []string, level uint64) []string {
	need := LevelCapability(level)
	if i, found := slices.BinarySearch(needs, need); !found {
		return slices.Insert(slices.Clone(needs), i, need)
	}
	return needs
}

// noSandboxPrefix begins the capability of a worker that runs programs and commands without the
// sandbox. No task needs it.
const noSandboxPrefix = "no-sandbox:"

// OutsiderSuffix is appended to the ID of a task's token in its assignment, if another token (an
// outsider) has started or chosen the task. The result matches the owner of no worker (see
// NoSandboxCapability), so a worker of any release keeps the task in the sandbox.
const OutsiderSuffix = "+outsider"

// NoSandboxCapability returns the capability of a worker without the sandbox. owner is the only
// token whose programs and commands it runs, or empty.
func NoSandboxCapability(owner string) string { return noSandboxPrefix + owner }

// NoSandboxIn reports whether a list of capabilities has a result of NoSandboxCapability, and
// returns its owner.
func NoSandboxIn(capabilities []string) (owner string, found bool) {
	for _, c := range capabilities {
		if owner, ok := strings.CutPrefix(c, noSandboxPrefix); ok {
			return owner, true
		}
	}
	return "", false
}
