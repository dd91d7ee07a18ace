package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// clockAhead returns the lead of a node's clock over the calendar, or "" if the clock is
// right.
func clockAhead(n tasks.NodeStatus) string {
	if n.ClockAhead == 0 {
		return ""
	}
	return n.ClockAhead.Round(time.Second).String()
}

// LevelWaits names the nodes that prevent a higher feature level, and what must happen to each of
// them, as in "n1 restarts without --hold-level and n2 answers".
func LevelWaits(s *tasks.Status) string {
	var nodes []string
	for _, n := range s.Nodes {
		if !slices.Contains(s.HeldBackBy, n.ID) {
			continue
		}
		// If another node with the same version offers a higher level, a flag holds this one back.
		offersMore := func(other tasks.NodeStatus) bool { return other.Version == n.Version && other.Level > n.Level }
		switch {
		case n.Version != "" && slices.ContainsFunc(s.Nodes, offersMore):
			nodes = append(nodes, n.ID+" restarts without --hold-level")
		case n.Reachable:
			nodes = append(nodes, fmt.Sprintf("%s, which runs %s, is upgraded", n.ID, cmp.Or(n.Version, "an older version")))
		default:
			nodes = append(nodes, n.ID+" answers")
		}
	}
	return strings.Join(nodes, " and ")
}

// LabelsAndHandlers lists the labels and handlers of a worker for a table.
func LabelsAndHandlers(labels map[string]string, handlers []string) string {
	texts := kinds.FormatLabels(labels)
	for _, h := range handlers {
		texts = append(texts, "handler "+h)
	}
	return strings.Join(texts, ",")
}

// LabelsOfNodes returns the labels of each node's worker by the ID of the node.
func LabelsOfNodes(s *tasks.Status) map[string]map[string]string {
	out := map[string]map[string]string{}
	for _, w := range s.Workers {
		if w.Node != "" {
			out[w.Node] = nilIfEmpty(w.Labels)
		}
	}
	return out
}

// ExpiryText returns the time at which a token expires, or "expired", "used" or "never".
func ExpiryText(t *tasks.TokenInfo) string {
	switch {
	case t.Expired:
		return "expired"
	case t.Once && t.Used:
		return "used"
	case t.Expires.IsZero():
		return "never"
	}
	return t.Expires.Format(time.RFC3339)
}

// TokenSummary describes the token of a client, to continue a sentence. The token can be nil.
func TokenSummary(t *tasks.TokenInfo) string {
	if t == nil {
		return ""
	}
	return fmt.Sprintf(" with token %s (role %s, expires %s)", t.ID, t.Role, ExpiryText(t))
}

// JobStates are the states of a job.
var JobStates = []string{"open", "running", "succeeded", "failed", "cancelled"}

// DoneText returns the finished and the total number of a job's inputs, or of its tasks if
// the farm does not count the inputs. The total is missing until the job has the end of its
// input.
func DoneText(j *tasks.Job) string {
	done, all := j.Done, j.Inputs
	if all == 0 {
		done, all = j.Succeeded, j.Total
	}
	if j.Incomplete != "" {
		return fmt.Sprint(done)
	}
	return fmt.Sprintf("%d/%d", done, all)
}

// DeclarationText returns a declaration as Go source.
func DeclarationText(d tasks.DeclarationInfo) string {
	if d.Kind != "import" {
		return strings.TrimRight(d.Source, "\n")
	}
	// The source of an import is its path, whose last element is the default name.
	if defaultName := d.Source[strings.LastIndexByte(d.Source, '/')+1:]; d.Name == defaultName {
		return fmt.Sprintf("import %q", d.Source)
	}
	return fmt.Sprintf("import %s %q", d.Name, d.Source)
}

// PrintVariables prints a table of the variables of a namespace, or nothing if it has none.
func PrintVariables(streams *console.Streams, list []tasks.VariableInfo) {
	t := streams.Table("VARIABLE", "TYPE", "BYTES", "CHANGED IN")
	for _, v := range list {
		t.Row(v.Name, v.Type, v.Bytes, v.Version)
	}
	if len(list) > 0 {
		t.Print()
	}
}

// ParkedText returns the number of parked tasks (failed ones that the farm keeps), or "-" if the
// farm does not count them.
func ParkedText(q *tasks.Queue) string {
	if q.Parked < 0 {
		return "-"
	}
	return fmt.Sprint(q.Parked)
}

// QueueState returns "paused" or "open".
func QueueState(q *tasks.Queue) string {
	if q.Paused {
		return "paused"
	}
	return "open"
}
