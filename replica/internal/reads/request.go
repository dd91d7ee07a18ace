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

// encodeWork checks a request, and returns its encoded api.Work.
func encodeWork(req *api.ReadObject) ([]byte, *api.Error) {
	if err := names.Name.Check("namespace", req.GetNamespace()); err != nil {
		return nil, errs.API(api.Code_INVALID, "%v", err)
	}
	// The arguments are either JSON in Input or, with Exact, in Encoded. That field has farm's own
	// encoding, in which messages have their arguments too.
	work := &api.Work{Call: req.Method, IsMessage: req.Exact, Encoded: req.Encoded}
	hasInput := len(req.Input) > 0
	size := proto.Size(&api.ReadObject{Input: req.Input, Encoded: req.Encoded})
	switch {
	case size > kinds.MaxReadArguments:
		return nil, errs.API(api.Code_LIMIT, "the arguments have %d bytes, the limit for a read is %d", size, kinds.MaxReadArguments)
	case req.Timeout < 0:
		return nil, errs.API(api.Code_INVALID, "the timeout of a read cannot be negative")
	case req.Exact && hasInput, !req.Exact && len(req.Encoded) > 0:
		return nil, errs.API(api.Code_INVALID, "a read has either an input or exact arguments")
	case hasInput && !plainjson.Valid(req.Input):
		return nil, errs.API(api.Code_INVALID, "the input must be one JSON value, or an array for several parameters; a text needs quotation marks")
	case hasInput:
		work.Inputs = [][]byte{req.Input}
	}
	b, err := proto.Marshal(work)
	if err != nil {
		return nil, errs.API(api.Code_INVALID, "%v", err)
	}
	return b, nil
}

// version is the present version of a deployment, with the parts that all its reads share.
type version struct {
	*record.Deployment
	permitsRead map[string]bool // by method: whether its source marks it for reads
	attached    *api.Attachments
	resources   *api.Resources
	grants      []string
}

func newVersion(state *scheduler.State, deployment *record.Deployment) (*version, error) {
	description, err := descriptionOf(state, deployment)
	if err != nil {
		return nil, err
	}
	deployed := &version{Deployment: deployment, permitsRead: map[string]bool{},
		attached: apiconv.Attachments(deployment.Attached), grants: kinds.GrantsIn(deployment.Needs)}
	deployed.resources, _ = apiconv.Required(deployment.Requires)
	for _, signature := range deploycheck.Signatures(description) {
		deployed.permitsRead[signature.Method] = signature.Read
	}
	return deployed, nil
}

// versionFor returns the version that runs a read, or the reason why there is none.
func (t *Table) versionFor(state *scheduler.State, req *api.ReadObject) (*version, *api.Error) {
	deployment := state.DeploymentOf(req.Namespace)
	if deployment == nil {
		return nil, noMethod(`namespace %s has no deployment: use "farm deploy"`, req.Namespace)
	}
	if _, found := slices.BinarySearch(deployment.Methods, req.Method); !found {
		const text = `version %d of the deployment %s has no method %.200s: "farm deployment show" lists the methods`
		return nil, noMethod(text, deployment.Version, deployment.Pattern, req.Method)
	}
	deployed := t.versions[deployment.Pattern]
	if deployed == nil || deployed.Deployment != deployment {
		// A new version has appeared, so drop the versions that the state no longer has.
		maps.DeleteFunc(t.versions, func(_ string, old *version) bool {
			return !slices.Contains(state.Deployments(), old.Deployment)
		})
		var err error
		if deployed, err = newVersion(state, deployment); err != nil {
			return nil, errs.API(api.Code_INVALID, "deployment %s: %v", deployment.Pattern, err)
		}
		t.versions[deployment.Pattern] = deployed
	}
	if !deployed.permitsRead[req.Method] {
		const text = "%s is not marked for reads in version %d of the deployment %s: make an ordinary call, or write the line %s above the method and deploy again"
		return nil, errs.API(api.Code_CONFLICT, text, req.Method, deployment.Version, deployment.Pattern, schema.ReadMark)
	}
	return deployed, nil
}

// noMethod returns a refusal that a program can tell from a missing object.
func noMethod(format string, args ...any) *api.Error {
	refusal := errs.API(api.Code_NOT_FOUND, format, args...)
	refusal.Reason = api.Reason_NO_METHOD
	return refusal
}

// outcomeOf returns the reply for the report of a worker. It has the form of a finished task.
func (r *read) outcomeOf(report *api.Complete, workerID string) *api.Task {
	outcome := report.GetOutcome()
	reply := &api.Task{
		Namespace: r.Namespace, Method: r.Method, DeploymentVersion: r.version.Version,
		Worker: workerID, Took: report.Took,
		Stdout: outcome.GetStdout(), StdoutCut: outcome.GetStdoutCut(),
		Stderr: outcome.GetStderr(), StderrCut: outcome.GetStderrCut(),
	}
	if report.Ending != api.Ending_SUCCESS {
		reply.State = record.Failed.String()
		reply.Error = outcome.GetError()
		return reply
	}
	reply.State = record.Succeeded.String()
	reply.Value, reply.ValueMissing = outcome.GetValue(), outcome.GetValueMissing()
	if len(outcome.GetEncoded()) == 1 { // the list has an element for each input, and a read has one
		reply.Encoded = outcome.Encoded[0]
	}
	return reply
}
