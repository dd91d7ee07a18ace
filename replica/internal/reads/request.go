package reads

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/text/plainjson"
	"farm/internal/program/deploycheck"
	"farm/internal/value/schema"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/scheduler"
	"farm/scheduler/record"
)

// encodeWork checks a request, and returns its api.Work.
func encodeWork(q *api.ReadObject) ([]byte, *api.Error) {
	if err := names.Name.Check("namespace", q.GetNamespace()); err != nil {
		return nil, errs.API(api.Code_INVALID, "%v", err)
	}
	// Exact means that the arguments are in farm's own encoding.
	w := &api.Work{Call: q.Method, IsMessage: q.Exact, Encoded: q.Encoded}
	hasInput := len(q.Input) > 0
	switch size := proto.Size(&api.ReadObject{Input: q.Input, Encoded: q.Encoded}); {
	case size > kinds.MaxReadArguments:
		return nil, errs.API(api.Code_LIMIT, "the arguments have %d bytes, the limit for a read is %d", size, kinds.MaxReadArguments)
	case q.Timeout < 0:
		return nil, errs.API(api.Code_INVALID, "the timeout of a read cannot be negative")
	case q.Exact && hasInput, !q.Exact && len(q.Encoded) > 0:
		return nil, errs.API(api.Code_INVALID, "a read has either an input or exact arguments")
	case hasInput && !plainjson.Valid(q.Input):
		return nil, errs.API(api.Code_INVALID, "the input must be one JSON value, or an array for several parameters; a text needs quotation marks")
	case hasInput:
		w.Inputs = [][]byte{q.Input}
	}
	b, err := proto.Marshal(w)
	if err != nil {
		return nil, errs.API(api.Code_INVALID, "%v", err)
	}
	return b, nil
}

// version is the present version of a deployment, with the parts that all its reads share.
type version struct {
	*record.Deployment
	marked    map[string]bool // the methods that permit reads
	attached  *api.Attachments
	resources *api.Resources
	grants    []string
}

func newVersion(s *scheduler.State, d *record.Deployment) (*version, error) {
	description, err := descriptionOf(s, d)
	if err != nil {
		return nil, err
	}
	v := &version{Deployment: d, marked: map[string]bool{}, attached: apiconv.Attachments(d.Attached), grants: kinds.GrantsIn(d.Needs)}
	v.resources, _ = apiconv.Required(d.Requires)
	for _, signature := range deploycheck.Signatures(description) {
		v.marked[signature.Method] = signature.Read
	}
	return v, nil
}

// versionFor returns the version that runs a read, or the reason why there is none.
func (t *Table) versionFor(s *scheduler.State, q *api.ReadObject) (*version, *api.Error) {
	d := s.DeploymentOf(q.Namespace)
	if d == nil {
		return nil, noMethod(`namespace %s has no deployment: use "farm deploy"`, q.Namespace)
	}
	if _, found := slices.BinarySearch(d.Methods, q.Method); !found {
		const text = `version %d of the deployment %s has no method %.200s: "farm deployment show" lists the methods`
		return nil, noMethod(text, d.Version, d.Pattern, q.Method)
	}
	v := t.versions[d.Pattern]
	if v == nil || v.Deployment != d {
		maps.DeleteFunc(t.versions, func(_ string, old *version) bool { return !slices.Contains(s.Deployments(), old.Deployment) })
		var err error
		if v, err = newVersion(s, d); err != nil {
			return nil, errs.API(api.Code_INVALID, "deployment %s: %v", d.Pattern, err)
		}
		t.versions[d.Pattern] = v
	}
	if !v.marked[q.Method] {
		const text = "%s is not marked for reads in version %d of the deployment %s: make an ordinary call, or write the line %s above the method and deploy again"
		return nil, errs.API(api.Code_CONFLICT, text, q.Method, d.Version, d.Pattern, schema.ReadMark)
	}
	return v, nil
}

// noMethod returns a refusal that a program can tell from a missing object.
func noMethod(format string, args ...any) *api.Error {
	e := errs.API(api.Code_NOT_FOUND, format, args...)
	e.Reason = api.Reason_NO_METHOD
	return e
}

// outcomeOf returns the reply for the report of a worker.
func (r *read) outcomeOf(c *api.Complete, worker string) *api.Task {
	o := c.GetOutcome()
	v := &api.Task{Namespace: r.Namespace, Method: r.Method, DeploymentVersion: r.version.Version, Worker: worker, Took: c.Took,
		Stdout: o.GetStdout(), Stderr: o.GetStderr(), StdoutCut: o.GetStdoutCut(), StderrCut: o.GetStderrCut()}
	if c.Ending != api.Ending_SUCCESS {
		v.State, v.Error = record.Failed.String(), o.GetError()
		return v
	}
	v.State, v.Value, v.ValueMissing = record.Succeeded.String(), o.GetValue(), o.GetValueMissing()
	if len(o.GetEncoded()) == 1 {
		v.Encoded = o.Encoded[0]
	}
	return v
}
