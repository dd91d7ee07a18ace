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

// Deployments has the deployments, each of which gives the namespaces of a pattern one program. A
// deployment has a present version, which runs all calls, and earlier versions for a rollback. Only
// the present versions are in memory. Each kept version, including the present one, has the record
// dp/<pattern>/<version>.
type Deployments struct {
	rec     record.Records
	present []*record.Deployment // sorted by pattern
}

// NewDeployments returns a table without deployments.
func NewDeployments(rec record.Records) Deployments { return Deployments{rec: rec} }

// Load reads the present version of each deployment.
func (d *Deployments) Load() error { return record.LoadEach(d.rec, record.DeploymentPrefix, d.load) }

// load gets the versions of each deployment in ascending order, so the newest one remains.
func (d *Deployments) load(b []byte) error {
	version, err := decodeDeployment(b)
	if err == nil {
		d.MakePresent(*version)
	}
	return err
}

func decodeDeployment(b []byte) (*record.Deployment, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "deployment record", Got: v, Want: record.RecordVersion}
	}
	version := record.ReadDeployment(r)
	if len(r.Rest()) > 0 { // not each record has these fields
		version.ReadServiceFields(r)
	}
	return &version, r.Done()
}

// PutVersion writes the record of a version.
func (d *Deployments) PutVersion(version *record.Deployment) {
	d.rec.Put(version.Key(), version.Record())
}

// MakePresent lets a version run the calls of its pattern, and returns the copy that stays in
// memory. That copy does not refer to the record or log entry from which the version comes.
func (d *Deployments) MakePresent(version record.Deployment) *record.Deployment {
	version.Body = bytes.Clone(version.Body)
	version.Description = nil // only the record keeps it
	// Head is the text before the first wildcard, which each matching name begins with.
	version.Head, _, _ = strings.Cut(version.Pattern, "*")
	version.Pool = version.NewPool()
	i, found := d.search(version.Pattern)
	if !found {
		d.present = slices.Insert(d.present, i, nil)
	}
	d.present[i] = &version
	return &version
}

// Widen moves the kept versions of a deployment to a wider pattern. MakePresent must follow.
func (d *Deployments) Widen(from, to string, versions []*record.Deployment) {
	d.Remove(from)
	for _, version := range versions {
		narrowKey := version.Key()
		version.Pattern = to
		d.PutVersion(version)
		d.rec.Delete(narrowKey)
	}
}

// Remove forgets the present version of a pattern. Its record stays.
func (d *Deployments) Remove(pattern string) {
	d.present = slices.DeleteFunc(d.present, func(version *record.Deployment) bool { return version.Pattern == pattern })
}

// RemoveVersions deletes the records of versions, and releases their programs and files.
func (d *Deployments) RemoveVersions(versions []*record.Deployment, store *blobs.Store, now int64) {
	for _, version := range versions {
		d.rec.Delete(version.Key())
		store.Release(version.Attached, now)
	}
}

// Present returns the present versions, sorted by pattern. The caller must not change the list.
func (d *Deployments) Present() []*record.Deployment { return d.present }

// Find returns the present version of a pattern, or nil.
func (d *Deployments) Find(pattern string) *record.Deployment {
	if i, found := d.search(pattern); found {
		return d.present[i]
	}
	return nil
}

func (d *Deployments) search(pattern string) (int, bool) {
	return slices.BinarySearchFunc(d.present, pattern, func(version *record.Deployment, p string) int { return strings.Compare(version.Pattern, p) })
}

// Versions returns the kept versions whose "<pattern>/<version>" begins with a prefix, the oldest
// of each deployment first. It panics if a record is damaged, which Load would have noticed.
func (d *Deployments) Versions(prefix string) (list []*record.Deployment) {
	d.rec.Scan(record.DeploymentPrefix+prefix, "", func(_ string, b []byte) bool {
		version, err := decodeDeployment(b)
		if err != nil {
			panic("scheduler: deployment: " + err.Error())
		}
		list = append(list, version)
		return true
	})
	return list
}

// Earlier returns the kept versions of all deployments, without the present ones.
func (d *Deployments) Earlier() []*record.Deployment {
	return slices.DeleteFunc(d.Versions(""), func(version *record.Deployment) bool {
		i, found := d.search(version.Pattern)
		return found && d.present[i].Version == version.Version
	})
}

// Of returns the present version whose pattern matches a namespace, or nil.
func (d *Deployments) Of(namespace string) *record.Deployment {
	for _, version := range d.present {
		// This runs several times for each call, and the comparison of Head rules out most patterns
		// cheaply.
		if strings.HasPrefix(namespace, version.Head) && record.Matches(version.Pattern, namespace) {
			return version
		}
	}
	return nil
}

// For returns the version that runs a submission, or nil.
func (d *Deployments) For(cmd *record.Submit) *record.Deployment {
	if !cmd.CallsMethod() {
		return nil
	}
	return d.Of(cmd.Namespace)
}

// CallAllowed checks that the call of a method has code to run: its own program, or a deployment
// with that method. A message is checked when it is sent, so that the refusal can still fail its
// sender.
func (d *Deployments) CallAllowed(namespace string, options *record.TaskOptions, body []byte, level uint64) record.Result {
	version := d.Of(namespace)
	if version == nil && (options.HasProgram() || level < since.Deployments) {
		return record.Result{Code: record.OK}
	}
	switch method := kinds.CallIn(body); {
	case version == nil:
		return record.Refuse(record.NotFound, `namespace %s has no deployment that could run %.200s: use "farm deploy", or give the program with the call`, namespace, method)
	case !version.HasMethod(method):
		return record.Refuse(record.NotFound, `version %d of the deployment %s has no method %.200s: "farm deployment show" lists the methods`, version.Version, version.Pattern, method)
	}
	return record.Result{Code: record.OK}
}

// OwnCodeAllowed checks that a submission brings no other code, files or grants than the deployment
// of its namespace.
func (d *Deployments) OwnCodeAllowed(cmd *record.Submit) record.Result {
	version := d.For(cmd)
	if version == nil {
		return record.Result{Code: record.OK}
	}
	difference := version.DifferenceTo(cmd.Options)
	if difference == "" {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Conflict, `namespace %s runs version %d of the deployment %s, but the call brings %s: `+
		`name only the namespace and the method, or change the deployment with "farm deploy"`, cmd.Namespace, version.Version, version.Pattern, difference)
}

// WithoutCode returns a submission without the program, the files and the grants that a deployment
// replaces.
func (d *Deployments) WithoutCode(cmd *record.Submit) *record.Submit {
	if d.For(cmd) == nil {
		return cmd
	}
	options := *cmd.Options
	options.Attached = options.Attached.OnlyInput()
	options.Needs = slices.DeleteFunc(slices.Clone(options.Needs), record.BelongsToCode)
	stripped := *cmd
	stripped.Options = &options
	return &stripped
}

// RunsNoOwnCode reports whether a task or submission is a call that runs the code of a deployment:
// it brings no program, or the deployment of its namespace replaces that program.
func (d *Deployments) RunsNoOwnCode(namespace, job string, options *record.TaskOptions, level uint64) bool {
	if level < since.Deployments || !record.CallsMethod(namespace, job, options) {
		return false
	}
	return !options.HasProgram() || d.Of(namespace) != nil
}

// StartsNoOwnCode is RunsNoOwnCode for a submission.
func (d *Deployments) StartsNoOwnCode(cmd *record.Submit, level uint64) bool {
	return d.RunsNoOwnCode(cmd.Namespace, cmd.Job, cmd.Options, level)
}

// HasWorkOf reports whether a task has the same code and input as a submission.
func (d *Deployments) HasWorkOf(task *record.Task, cmd *record.Submit) bool {
	return task.Kind == cmd.Kind && task.Namespace == cmd.Namespace && bytes.Equal(task.ReadBody(), cmd.Body) && d.SameKindAndFiles(cmd, task.Options)
}

// SameKindAndFiles reports whether a submission has the kind of work and the attachments that the
// options of another task in its namespace have. A deployment chooses the code of its calls, so for
// these only the input counts.
func (d *Deployments) SameKindAndFiles(cmd *record.Submit, other *record.TaskOptions) bool {
	submitted, existing := cmd.Options.AttachedOrNil(), other.AttachedOrNil()
	if d.For(cmd) != nil {
		submitted, existing = submitted.OnlyInput(), existing.OnlyInput()
	}
	isSameKind := cmd.Options.WorkKind().Stated() == other.WorkKind().Stated()
	return isSameKind && record.SameAttachments(submitted, existing)
}

// CallsIn returns the live calls in the namespaces of a pattern, by their Order.
func (o *OrderedTasks) CallsIn(pattern string) []*record.Task {
	return o.Where(func(task *record.Task) bool { return task.CallsMethod() && record.Matches(pattern, task.Namespace) })
}
