package work

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// Needs is the part of a task or deployment that decides which workers can run it.
type Needs struct {
	Of      string // "task" or "deployment", for messages
	Kind    kinds.Name
	Program *tasks.Program
	Labels  map[string]string
	Grants  []string
}

// WarnOfWorkers tells the user at once if no present worker can run a task or a deployment. The
// farm itself explains why a job waits.
func WarnOfWorkers(ctx context.Context, streams *console.Streams, conn *connect.Connection, n Needs) {
	if n.Kind == kinds.Cell {
		return
	}
	// The submission itself reports a farm that does not answer, or that is too old.
	status, err := conn.Status(ctx)
	if err != nil {
		return
	}
	if text := n.unmetWarning(status.Workers); text != "" {
		streams.Message("%s", text)
	}
}

// CheckLocalFarm returns an error if a local farm cannot run a kind of work on this system, and no
// other worker allows it. The work would wait for ever.
func CheckLocalFarm(ctx context.Context, conn *connect.Connection, kind kinds.Name) error {
	lack := conn.Lack(kind)
	if lack == nil {
		return nil
	}
	status, err := conn.Status(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(status.Workers, func(w tasks.WorkerStatus) bool { return slices.Contains(w.Allows, string(kind)) }) {
		return nil
	}
	return lack
}

// unmetWarning narrows the workers down by one need after the other: the kind of work, the labels,
// the architecture and the grants. It returns a warning for the need that leaves no worker, or "".
func (n Needs) unmetWarning(workers []tasks.WorkerStatus) string {
	workers = slices.Clone(workers)
	// leavesNone removes the workers that do not suit, and reports whether none is left.
	leavesNone := func(suits func(tasks.WorkerStatus) bool) bool {
		workers = slices.DeleteFunc(workers, func(w tasks.WorkerStatus) bool { return !suits(w) })
		return len(workers) == 0
	}
	waits := fmt.Sprintf("so the %s waits until one connects", n.Of)
	labels := kinds.FormatLabels(n.Labels)
	labelText := present.Noun(len(labels), "label") + " " + strings.Join(labels, ",")
	hasLabels := func(w tasks.WorkerStatus) bool {
		offered := kinds.FormatLabels(w.Labels)
		return !slices.ContainsFunc(labels, func(l string) bool { return !slices.Contains(offered, l) })
	}
	if leavesNone(func(w tasks.WorkerStatus) bool { return slices.Contains(w.Allows, string(n.Kind)) }) {
		return fmt.Sprintf("no worker allows %s, %s; start one with --allow %[1]s", n.Kind.Plural(), waits)
	}
	if leavesNone(hasLabels) {
		return fmt.Sprintf("no worker that allows %s has the %s, %s; start one with --allow %[1]s --label %[4]s", n.Kind.Plural(), labelText, waits, strings.Join(labels, ","))
	}
	worker := "worker"
	if len(labels) > 0 {
		worker += " with the " + labelText
	}
	presentArch := workers[0].Arch
	hasArch := func(w tasks.WorkerStatus) bool { return slices.Contains(n.Program.Archs(), w.Arch) }
	if n.Program != nil && leavesNone(hasArch) {
		return fmt.Sprintf("no %s has the architecture %s, %s; --arch %s builds for a present one", worker, strings.Join(n.Program.Archs(), " or "), waits, presentArch)
	}
	for _, grant := range n.Grants {
		// A grant to write includes reading.
		writing := strings.Replace(grant, string(kinds.Read)+":", string(kinds.Write)+":", 1)
		hasGrant := func(w tasks.WorkerStatus) bool {
			return slices.Contains(w.Grants, grant) || slices.Contains(w.Grants, writing)
		}
		if leavesNone(hasGrant) {
			if grant != string(kinds.Network) {
				grant += "=FOLDER"
			}
			return fmt.Sprintf("no %s grants %s, %s; start one with --grant %s", worker, strings.Join(n.Grants, " and "), waits, grant)
		}
	}
	return ""
}
