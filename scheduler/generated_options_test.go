package scheduler_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// option is something that a submission can ask for.
type option struct {
	name string
	odds int
	set  func(*history, *Submit)
}

// taskOptions suit each task that a worker runs.
var taskOptions = []option{
	{"retries", 3, func(h *history, c *Submit) { c.Retries = oneOf[uint32](h, "retries", 2, 2, 12) }},
	{"backoff", 3, func(_ *history, c *Submit) { c.Options.Backoff, c.Options.BackoffMax = 4*second, 100*second }},
	{"timeout", 6, func(h *history, c *Submit) { c.Timeout = oneOf(h, "timeout", 10*second, day) }},
	{"keep", 4, func(h *history, c *Submit) { c.Options.Keep = oneOf(h, "keep", second, 60*second, 30*day) }},
	{"queue", 4, func(_ *history, c *Submit) { c.Options.Queue = "q" }},
	{"key", 4, func(h *history, c *Submit) { c.Options.Key = oneOf(h, "which key", "k0", "k1") }},
	{"priority", 5, func(_ *history, c *Submit) { c.Priority = 3 }},
	{"label", 8, func(_ *history, c *Submit) { addNeed(c, rareLabel) }},
	{"resources", 3, func(h *history, c *Submit) { c.Options.Requires = h.requirements() }},
	{"limit of losses", 6, func(h *history, c *Submit) { c.Options.FailAfterLosses = oneOf[int32](h, "losses", -1, 1) }},
	{"trace", 8, func(_ *history, c *Submit) { c.SetTrace("00-trace") }},
}

// timeOptions do not suit the parts of a loop.
var timeOptions = []option{
	{"delay", 6, func(h *history, c *Submit) { c.Delay = h.duration("delay") }},
	{"start time", 10, func(h *history, c *Submit) { c.Options.At = h.date("start") }},
	{"relative deadline", 4, func(h *history, c *Submit) { c.Options.Within = h.duration("within") }},
	{"deadline", 12, func(h *history, c *Submit) { c.Options.Deadline = h.date("end") }},
}

// relationOptions concern other tasks.
var relationOptions = []option{
	{"unique key", 5, (*history).setUniqueKey},
	{"dependency", 4, (*history).setDependencies},
}

const rareLabel = "label:rare=1"

// with gives a submission some options from each list.
func (h *history) with(c *Submit, lists ...[]option) *Submit {
	for _, list := range lists {
		for _, o := range list {
			if h.uses(o.name, o.odds) {
				o.set(h, c)
			}
		}
	}
	return c
}

func addNeed(c *Submit, need string) {
	c.Options.Needs = append(c.Options.Needs, need)
	slices.Sort(c.Options.Needs)
}

func (h *history) requirements() *Requirements {
	if h.uses("expected duration", 5) {
		return &Requirements{Duration: 100 * second}
	}
	licence := resources.Amounts{Counted: map[string]uint32{"licence": 1}}
	return &Requirements{Amounts: oneOf(h, "amounts", licence, licence, resources.Amounts{CPUs: 1},
		resources.Amounts{CPUs: 3}, resources.Amounts{Memory: 3 * resources.GiB})}
}

func (h *history) duration(name string) int64 {
	return oneOf(h, name, second, second, 3*second, 100*second, 2*day, 9*day)
}

// date returns a calendar time, which can be past.
func (h *history) date(name string) int64 { return h.s.Today() + h.duration(name) - 2*second }

func (h *history) setUniqueKey(c *Submit) {
	if c.Job != "" {
		return
	}
	u := &UniqueKey{Key: "u", While: While(1 + h.roll("while", 3))}
	if u.While == WhilePeriod {
		u.Period = h.duration("period")
	}
	c.Options.Unique = u
}

func (h *history) setDependencies(c *Submit) {
	ids := idsOf(slices.Concat(h.live(), h.finished()))
	h.repeat(1+h.roll("dependencies", 2), func() {
		if id := h.pick("task", ids); id != "" && id != c.ID && !slices.Contains(c.Options.After, id) {
			c.Options.After = append(c.Options.After, id)
			c.Options.AfterWhen = When(1 + h.roll("when", 3))
		}
	})
}

// The namespaces whose names begin with "o" are objects: methods run there instead of cells.
var (
	cellNamespaces = []string{"n0", "n1", "n2"}
	objects        = []string{"o0", "o1", "o2"}
	allNamespaces  = slices.Concat(cellNamespaces, objects)
)

func isObject(namespace string) bool { return strings.HasPrefix(namespace, "o") }

// family returns the namespaces for cells, or the objects.
func (h *history) family() []string {
	if h.plan.has("objects") && (!h.plan.has("cells") || h.roll("family", 2) == 0) {
		return objects
	}
	return cellNamespaces
}

func (h *history) namespace() string { return oneOf(h, "namespace", h.family()...) }

// namespaceOrNone can also return the empty name of a private task.
func (h *history) namespaceOrNone() string {
	if h.uses("private task", 3) {
		return ""
	}
	return h.namespace()
}

// taskID returns an ID that is often in use, also for a step or a job's task.
func (h *history) taskID() string {
	switch {
	case h.uses("borrowed ID", 5):
		return oneOf(h, "ID", "s", "s-0", "s-1", "j.0", "j.1", "j.begin", "j", "l")
	case h.uses("common ID", 2):
		return oneOf(h, "ID", "a", "b", "c", "d")
	}
	return h.freshID()
}

func (h *history) freshID() string { return fmt.Sprint("t", h.roll("fresh", 10_000)) }

// chunkTexts has the content of all chunks.
var chunkTexts = []string{"A", "BB", "CCC", "DDDD"}

// chunk returns the content of a chunk, which the farm usually has by then.
func (h *history) chunk(name string) string {
	text := oneOf(h, name, chunkTexts...)
	if u := UploadOf(text); h.s.Needed(u.Hash) && !h.happens("missing chunk", 3) {
		used := h.used // they belong to the command that needs the chunk
		h.do(u)
		h.used = used
	}
	return text
}

// cell returns the submission of a cell without options.
func cell(id, namespace string) *Submit {
	return &Submit{ID: id, Namespace: namespace, Kind: Run, Body: []byte("\x0a\x01x"), Options: &TaskOptions{}}
}

const handlerNeed = NeedHandler + "h"

// code returns a submission of a kind that suits the namespace, with taskOptions.
func (h *history) code(id, namespace string) *Submit {
	c := cell(id, namespace)
	switch {
	case isObject(namespace) && !h.uses("cell in an object", 10):
		c = MethodCall(id, namespace, h.method(), "")
		if h.s.DeploymentOf(namespace) == nil {
			c.Options.Attached = ProgramOf(h.chunk("program"))
		}
	case namespace == "" && h.uses("program", 3):
		c.Options = WorkOptions(kinds.Program, h.attachments())
	case namespace == "" && h.uses("command", 4):
		c.Options = WorkOptions(kinds.Command, &Attachments{Shared: ManifestOf(h.chunk("shared"))})
		if h.uses("client's folder", 2) {
			addNeed(c, kinds.FolderNeed("f"))
		}
	case namespace == "" && h.uses("handler", 2):
		addNeed(c, handlerNeed)
	case h.uses("transaction", 4):
		if other := oneOf(h, "import", cellNamespaces...); other != namespace {
			c.Options.Sharing = &Sharing{Imports: []Import{{Name: other, Written: h.roll("written", 2) == 0}}}
		}
	}
	if h.uses("large body", 8) {
		c.Body = wire.AppendBytes(append(c.Body, 0x0a), bytes.Repeat([]byte("x"), 5000))
	}
	return h.with(c, taskOptions)
}

func (h *history) method() string {
	if h.uses("second method", 4) {
		return "A.Two"
	}
	return "A.One"
}

func (h *history) attachments() *Attachments {
	a := ProgramOf(h.chunk("program"))
	if h.uses("two architectures", 3) {
		a.Program = append(a.Program, Executable{Arch: "arm64", Content: *ManifestOf(h.chunk("other program"))})
	}
	if h.uses("input files", 3) {
		a.Shared, a.Input = ManifestOf(h.chunk("shared")), ManifestOf(h.chunk("input"))
	}
	return a
}

// delta returns a change of a namespace.
func (h *history) delta() Delta {
	key := oneOf(h, "variable", "v/a", "v/b")
	switch {
	case h.uses("large value", 4):
		return Delta{Put: []Item{{Key: key, Manifest: ManifestOf(h.chunk("value"))}}}
	case h.uses("deleted variable", 6):
		return Delta{Delete: []string{key}}
	case h.uses("import of a package", 8):
		return Delta{Put: []Item{{Key: oneOf(h, "package", "i/fmt", "i/os"), Value: []byte{1}}}}
	case h.uses("no change", 5):
		return Delta{}
	}
	return Delta{Put: []Item{{Key: key, Value: []byte{byte(h.roll("value", 3))}}}}
}
