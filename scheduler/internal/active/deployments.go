package active

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Deployments has the present version of each deployment in memory. Each kept version, including
// the present one, has the record dp/<pattern>/<version>.
type Deployments struct {
	rec     record.Records
	present []*record.Deployment
}

// NewDeployments returns a table without deployments.
func NewDeployments(rec record.Records) Deployments { return Deployments{rec: rec} }

// Load reads the present version of each deployment.
func (l *Deployments) Load() error { return record.LoadEach(l.rec, record.DeploymentPrefix, l.load) }

// load gets the versions of each deployment in ascending order.
func (l *Deployments) load(b []byte) error {
	d, err := decodeDeployment(b)
	if err == nil {
		l.MakePresent(*d)
	}
	return err
}

func decodeDeployment(b []byte) (*record.Deployment, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "deployment record", Got: v, Want: record.RecordVersion}
	}
	d := record.ReadDeployment(r)
	if len(r.Rest()) > 0 {
		d.ReadServiceFields(r)
	}
	return &d, r.Done()
}

// PutVersion writes the record of a version.
func (l *Deployments) PutVersion(d *record.Deployment) { l.rec.Put(d.Key(), d.Record()) }

// MakePresent lets a version run the calls of its pattern, and returns the copy that stays in
// memory. That copy does not refer to the record or log entry from which the version comes.
func (l *Deployments) MakePresent(d record.Deployment) *record.Deployment {
	d.Body, d.Description = bytes.Clone(d.Body), nil
	// Head is the text before the first wildcard, which each matching name begins with.
	d.Head, _, _ = strings.Cut(d.Pattern, "*")
	d.Pool = d.NewPool()
	i, found := l.position(d.Pattern)
	if !found {
		l.present = slices.Insert(l.present, i, nil)
	}
	l.present[i] = &d
	return &d
}

// Widen moves the kept versions of a deployment to a wider pattern. MakePresent must follow.
func (l *Deployments) Widen(from, to string, versions []*record.Deployment) {
	l.Remove(from)
	for _, d := range versions {
		narrowKey := d.Key()
		d.Pattern = to
		l.PutVersion(d)
		l.rec.Delete(narrowKey)
	}
}

// Remove forgets the present version of a pattern. Its record stays.
func (l *Deployments) Remove(pattern string) {
	l.present = slices.DeleteFunc(l.present, func(d *record.Deployment) bool { return d.Pattern == pattern })
}

// RemoveVersions deletes the records of versions, and releases their programs and files.
func (l *Deployments) RemoveVersions(versions []*record.Deployment, blobs *blobs.Store, now int64) {
	for _, d := range versions {
		l.rec.Delete(d.Key())
		blobs.Release(d.Attached, now)
	}
}

// Present returns the present versions, sorted by pattern. The caller must not change the list.
func (l *Deployments) Present() []*record.Deployment { return l.present }

// Find returns the present version of a pattern, or nil.
func (l *Deployments) Find(pattern string) *record.Deployment {
	if i, found := l.position(pattern); found {
		return l.present[i]
	}
	return nil
}

func (l *Deployments) position(pattern string) (int, bool) {
	return slices.BinarySearchFunc(l.present, pattern, func(d *record.Deployment, p string) int { return strings.Compare(d.Pattern, p) })
}

// Versions returns the kept versions of the deployments whose keys begin with a prefix, the oldest
// first. It panics if a record is damaged, which Load would have noticed.
func (l *Deployments) Versions(prefix string) (list []*record.Deployment) {
	l.rec.Scan(record.DeploymentPrefix+prefix, "", func(_ string, b []byte) bool {
		d, err := decodeDeployment(b)
		if err != nil {
			panic("scheduler: deployment: " + err.Error())
		}
		list = append(list, d)
		return true
	})
	return list
}

// Earlier returns the kept versions of all deployments, without the present ones.
func (l *Deployments) Earlier() []*record.Deployment {
	return slices.DeleteFunc(l.Versions(""), func(d *record.Deployment) bool {
		i, found := l.position(d.Pattern)
		return found && l.present[i].Version == d.Version
	})
}

// Of returns the present version whose pattern matches a namespace, or nil.
func (l *Deployments) Of(namespace string) *record.Deployment {
	for _, d := range l.present {
		if strings.HasPrefix(namespace, d.Head) && record.Matches(d.Pattern, namespace) { // each call asks several times, and the head is quicker
			return d
		}
	}
	return nil
}

// For returns the version that runs a submission, or nil.
func (l *Deployments) For(c *record.Submit) *record.Deployment {
	if !c.CallsMethod() {
		return nil
	}
	return l.Of(c.Namespace)
}

// CallAllowed checks that the call of a method has code to run. A message is refused here, while
// its sender can still fail.
func (l *Deployments) CallAllowed(namespace string, o *record.TaskOptions, body []byte, level uint64) record.Result {
	d := l.Of(namespace)
	if d == nil && (o.HasProgram() || level < since.Deployments) {
		return record.Result{Code: record.OK}
	}
	switch method := kinds.CallIn(body); {
	case d == nil:
		return record.Refuse(record.NotFound, `namespace %s has no deployment that could run %.200s: use "farm deploy", or give the program with the call`, namespace, method)
	case !d.HasMethod(method):
		return record.Refuse(record.NotFound, `version %d of the deployment %s has no method %.200s: "farm deployment show" lists the methods`, d.Version, d.Pattern, method)
	}
	return record.Result{Code: record.OK}
}

// OwnCodeAllowed checks that a submission brings no other code, files or grants than the deployment
// of its namespace.
func (l *Deployments) OwnCodeAllowed(c *record.Submit) record.Result {
	d := l.For(c)
	if d == nil {
		return record.Result{Code: record.OK}
	}
	other := d.DifferenceTo(c.Options)
	if other == "" {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, `namespace %s runs version %d of the deployment %s, but the call brings %s: `+
		`name only the namespace and the method, or change the deployment with "farm deploy"`, c.Namespace, d.Version, d.Pattern, other)
}

// WithoutCode returns a submission without the program, the files and the grants that a deployment
// replaces.
func (l *Deployments) WithoutCode(c *record.Submit) *record.Submit {
	if l.For(c) == nil {
		return c
	}
	x, o := *c, *c.Options
	x.Options = &o
	o.Attached = o.Attached.OnlyInput()
	o.Needs = slices.DeleteFunc(slices.Clone(o.Needs), record.BelongsToCode)
	return &x
}

// RunsNoOwnCode reports whether a task or submission is a call that only a deployment can run.
func (l *Deployments) RunsNoOwnCode(namespace, job string, o *record.TaskOptions, level uint64) bool {
	if level < since.Deployments || !record.CallsMethod(namespace, job, o) {
		return false
	}
	return !o.HasProgram() || l.Of(namespace) != nil
}

// StartsNoOwnCode is RunsNoOwnCode for a submission.
func (l *Deployments) StartsNoOwnCode(c *record.Submit, level uint64) bool {
	return l.RunsNoOwnCode(c.Namespace, c.Job, c.Options, level)
}

// HasWorkOf reports whether a task has the same code and input as a submission.
func (l *Deployments) HasWorkOf(t *record.Task, c *record.Submit) bool {
	return t.Kind == c.Kind && t.Namespace == c.Namespace && bytes.Equal(t.ReadBody(), c.Body) && l.SameKindAndFiles(c, t.Options)
}

// SameKindAndFiles compares a submission with the options of another task in its namespace. The
// deployment chooses the code of its calls, so only their arguments count.
func (l *Deployments) SameKindAndFiles(c *record.Submit, other *record.TaskOptions) bool {
	asked, had := c.Options.AttachedOrNil(), other.AttachedOrNil()
	if l.For(c) != nil {
		asked, had = asked.OnlyInput(), had.OnlyInput()
	}
	return c.Options.WorkKind().Stated() == other.WorkKind().Stated() && record.SameAttachments(asked, had)
}

// CallsIn returns the live calls in the namespaces of a pattern, by their Order.
func (l *OrderedTasks) CallsIn(pattern string) []*record.Task {
	return l.Where(func(t *record.Task) bool { return t.CallsMethod() && record.Matches(pattern, t.Namespace) })
}
