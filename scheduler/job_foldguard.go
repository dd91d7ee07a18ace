package scheduler

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/names"
)

// The total of a fold is in variables of a namespace that other jobs can use too. Each variable that a job has changed has
// a record with the newest change by any job, and the newest one by a task that begins a fold:
//
//	fv/<namespace>/<variable>
//
// Before a fold task commits, its job compares the records of its variables with its own last task. If another job has
// changed one since then, the fold is disturbed for good, and the job cannot succeed. A job that continues from the present
// variables shares them on purpose, so only a reset disturbs it. Changes by tasks outside jobs never do.
//
// TaskRecord.seq orders the changes, because the tasks of a namespace commit in the order of their assignments.

// maxLearnedVariables is the number of variables up to which a job adds those that its fold changes to FoldGuard.variables.
const maxLearnedVariables = 256

// guardedVersion is the mark before the rest of the record of a job with a FoldGuard.
const guardedVersion = 61

// variablePrefix begins the key of an item that is a variable.
const variablePrefix = "v/"

// Disturbance is the reason why the total of a fold is wrong. The zero value means that there is none.
type Disturbance struct {
	Job     string // other job that has changed the variables
	Removed bool   // the namespace was removed
}

// FoldGuard is what a job knows about the variables of its fold.
type FoldGuard struct {
	Disturbance

	variables []string // sorted
	fresh     bool     // the job has reset them
	since     uint64   // seq of its last task in the namespace, or 0
	version   uint64   // of the namespace after the last change by its fold, or 0
}

// Disturbed reports whether the total of the job's fold is known to be wrong.
func (j *Job) Disturbed() bool { return j.Guard != nil && j.Guard.Disturbance != Disturbance{} }

func (g *FoldGuard) append(b []byte) []byte {
	if g == nil {
		return b
	}
	b = wire.AppendBool(wire.AppendString(append(b, guardedVersion), g.Job), g.Removed)
	b = wire.AppendBool(appendStrings(b, g.variables), g.fresh)
	return wire.AppendUint(wire.AppendUint(b, g.since), g.version)
}

func readFoldGuard(r *wire.Reader) *FoldGuard {
	return &FoldGuard{Disturbance{r.String(), r.Bool()}, readStrings(r), r.Bool(), r.Uint(), r.Uint()}
}

// decodeGuarded decodes the variables of a fold, and the OpenJob to which they belong.
func decodeGuarded(r *wire.Reader) (Command, error) {
	variables, t := readStrings(r), r.Byte()
	if t != cmdOpenJob && t != cmdOpenOrdered && t != cmdJobWork {
		return nil, wire.ErrCorrupt
	}
	cmd, err := decodeCommand(r, t)
	if err != nil {
		return nil, err
	}
	c := cmd.(*OpenJob)
	c.Guarded, c.Variables = true, variables
	return c, nil
}

// newFoldGuard returns the guard of a new job, or nil if it has none.
func newFoldGuard(c *OpenJob, level uint64) *FoldGuard {
	if !c.Guarded || c.Fold == "" || level < GuardedFolds {
		return nil
	}
	return &FoldGuard{variables: slices.Compact(slices.Sorted(slices.Values(c.Variables)))}
}

// begin records the task that has reset the variables. g can be nil.
func (g *FoldGuard) begin(t *TaskRecord) {
	if g != nil {
		g.fresh, g.since = true, t.seq
	}
}

// learn adds variables that the fold has changed.
func (g *FoldGuard) learn(variables []string) {
	for _, name := range variables {
		i, known := slices.BinarySearch(g.variables, name)
		if !known && len(g.variables) < maxLearnedVariables {
			g.variables = slices.Insert(g.variables, i, name)
		}
	}
}

// jobChange identifies a change of a variable by a job.
type jobChange struct {
	job string
	seq uint64
}

// variableUse is the record of a variable that jobs have changed.
type variableUse struct{ newest, reset jobChange }

func variableUseKey(namespace, variable string) string { return "fv/" + namespace + "/" + variable }

func (d *namespaceStore) variableUse(namespace, variable string) variableUse {
	b := d.rec.Get(variableUseKey(namespace, variable))
	if b == nil {
		return variableUse{}
	}
	r := wire.NewReader(b[1:])
	u := variableUse{jobChange{r.String(), r.Uint()}, jobChange{r.String(), r.Uint()}}
	if err := r.Done(); err != nil {
		panic("scheduler: the use of a variable by jobs: " + err.Error())
	}
	return u
}

func (d *namespaceStore) putVariableUse(namespace, variable string, u variableUse) {
	b := []byte{recordVersion}
	for _, c := range [...]jobChange{u.newest, u.reset} {
		b = wire.AppendUint(wire.AppendString(b, c.job), c.seq)
	}
	d.rec.Put(variableUseKey(namespace, variable), b)
}

// variableUseKeys returns the keys of these records for a namespace.
func (d *namespaceStore) variableUseKeys(namespace string, level uint64) (keys []string) {
	if level < GuardedFolds {
		return nil
	}
	d.rec.Scan(variableUseKey(namespace, ""), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	return keys
}

// changedVariables returns the variables that a delta would remove or give another value.
func (d *namespaceStore) changedVariables(namespace string, c *Delta) (changed []string) {
	for _, key := range c.Delete {
		if name, ok := strings.CutPrefix(key, variablePrefix); ok {
			changed = append(changed, name)
		}
	}
	for i := range c.Put {
		it := &c.Put[i]
		name, ok := strings.CutPrefix(it.Key, variablePrefix)
		if ok && !d.hasItem(namespace, it) {
			changed = append(changed, name)
		}
	}
	return changed
}

// hasItem reports whether a namespace has an item with exactly this value.
func (d *namespaceStore) hasItem(namespace string, it *Item) bool {
	old, _, there := d.item(namespace, it.Key)
	if old.Manifest != nil && it.Manifest != nil {
		return slices.Equal(old.Manifest.Chunks, it.Manifest.Chunks)
	}
	return there && old.Manifest == it.Manifest && bytes.Equal(old.Value, it.Value)
}

// ownDelta returns the change that a report makes to the namespace of its task.
func (c *Complete) ownDelta(t *TaskRecord) *Delta {
	if c.Access != nil {
		for i := range c.Access.Writes {
			if w := &c.Access.Writes[i]; w.Namespace == t.Namespace {
				return &w.Delta
			}
		}
	}
	return &c.Delta
}

// guardFold records the changes of a task that begins or continues a fold. Call it before a successful report takes effect.
func (s *State) guardFold(t *TaskRecord, c *Complete) {
	if s.Level < GuardedFolds || t.Namespace == "" {
		return
	}
	begun, named := strings.CutSuffix(t.ID, names.BeginSuffix)
	switch {
	case named && t.Job == "":
		change := jobChange{begun, t.seq}
		for _, name := range s.namespaces.changedVariables(t.Namespace, c.ownDelta(t)) {
			s.namespaces.putVariableUse(t.Namespace, name, variableUse{change, change})
		}
	case t.FoldOf != "" && c.InputsDone > 0:
		s.guardFoldTask(t, c.ownDelta(t))
	}
}

func (s *State) guardFoldTask(t *TaskRecord, delta *Delta) {
	changed := s.namespaces.changedVariables(t.Namespace, delta)
	if j := s.jobs.open[t.Job]; j != nil && j.Guard != nil {
		g := j.Guard
		g.Disturbance, g.since = s.NextDisturbance(j), t.seq
		if len(changed) > 0 {
			g.version = s.namespaces.getOrEmpty(t.Namespace).Version + 1
		}
		if !g.fresh {
			g.learn(changed)
		}
		s.jobs.touch(j)
	}
	for _, name := range changed {
		u := s.namespaces.variableUse(t.Namespace, name)
		u.newest = jobChange{t.Job, t.seq}
		s.namespaces.putVariableUse(t.Namespace, name, u)
	}
}

// NextDisturbance returns the disturbance that the fold of a job has, or would have after a further result.
func (s *State) NextDisturbance(j *Job) Disturbance {
	g := j.Guard
	switch {
	case g == nil || g.since == 0:
		return Disturbance{}
	case j.Disturbed():
		return g.Disturbance
	}
	for _, name := range g.variables {
		u := s.namespaces.variableUse(j.Fold, name)
		last := u.reset
		if g.fresh {
			last = u.newest
		}
		if last.seq > g.since {
			return Disturbance{Job: last.job}
		}
	}
	return Disturbance{Removed: s.namespaces.getOrEmpty(j.Fold).Version < g.version}
}
