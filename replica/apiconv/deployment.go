package apiconv

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// deploymentOperation continues OperationOf with the calls that concern deployments.
func deploymentOperation(c *api.Call) *Operation {
	switch op := c.Op.(type) {
	case *api.Call_Deploy:
		shown := &api.GetDeployment{Pattern: op.Deploy.GetDeployment().GetPattern()}
		return &Operation{Reply: getDeployment(shown, c.By), Command: func(*scheduler.State, int64) (record.Command, error) {
			return deploy(op.Deploy)
		}}
	case *api.Call_RemoveDeployment:
		return removeDeployment(op.RemoveDeployment)
	case *api.Call_GetDeployment:
		return &Operation{Reply: getDeployment(op.GetDeployment, c.By)}
	case *api.Call_ListMethods:
		return &Operation{Reply: listMethods(op.ListMethods.GetNamespace(), c.By)}
	case *api.Call_ListDeployments:
		return &Operation{Reply: listDeployments(c.By)}
	}
	return securityOperation(c)
}

// deploy returns the command for a request. An error describes a mistake in the request.
func deploy(q *api.Deploy) (record.Command, error) {
	if len(q.GetOthers()) >= kinds.MaxServicePatterns {
		return nil, fmt.Errorf("a service can have %d patterns", kinds.MaxServicePatterns)
	}
	c, err := deployPattern(q)
	if err != nil {
		return nil, err
	}
	for _, other := range q.Others {
		part, err := deployPattern(other)
		if err != nil {
			return nil, err
		}
		c.Others = append(c.Others, *part)
	}
	return c, nil
}

// deployPattern converts a request without its other patterns.
func deployPattern(q *api.Deploy) (*record.Deploy, error) {
	v, p := q.GetDeployment(), q.GetDeployment().GetProgram()
	if p == nil {
		return nil, errors.New("the deployment has no program")
	}
	work := &api.Work{Args: p.Work.GetArgs(), FileAttributes: p.Work.GetFileAttributes()}
	task, err := Submit(&api.Submit{Kind: string(kinds.Program), Work: work, Needs: p.Needs, Attached: p.Attached,
		Cpus: p.Cpus, Memory: p.Memory, Resources: p.Resources, Duration: p.Duration})
	if err != nil {
		return nil, err
	}
	o := task.Options
	// The levels become capabilities that a worker must have.
	needs := kinds.WithLevel(kinds.WithLevel(o.Needs, kinds.MethodsLevel), kinds.DeploymentsLevel)
	if v.Slots > 0 {
		needs = kinds.WithLevel(needs, kinds.OwnSlotsLevel)
	}
	if a := o.Attached; a != nil {
		a.PlainShared = nil // the copy of the bundle without file attributes, which no worker reads
		if len(a.Program) == 1 {
			needs = append(needs, kinds.ArchCapability(a.Program[0].Arch))
		}
	}
	d := record.Deployment{Pattern: v.Pattern, Source: v.Source, Restores: v.Restores, Needs: slices.Compact(slices.Sorted(slices.Values(needs))),
		Requires: o.Requires, Attached: o.Attached, Body: task.Body, Methods: v.Methods, Description: v.Description,
		Type: v.Type, Commit: v.Commit, Slots: v.Slots}
	return &record.Deploy{Deployment: d, Base: q.Base, Changed: q.Changed, Force: q.Force, Widens: q.Widens}, nil
}

func removeDeployment(q *api.RemoveDeployment) *Operation {
	reply := func(*scheduler.State) *api.Reply { return deploymentReply(&api.Deployment{Pattern: q.GetPattern()}) }
	o := Change(&record.RemoveDeployment{Pattern: q.GetPattern(), Force: q.GetForce()}, reply)
	o.Removes = true
	return o
}

func deploymentReply(v *api.Deployment) *api.Reply {
	return &api.Reply{Result: &api.Reply_Deployment{Deployment: v}}
}

// seesDeployment reports whether the caller's token applies to a whole pattern. The right for one
// namespace is not enough, because the arguments and files of a deployment can be secrets.
func seesDeployment(s *scheduler.State, by, pattern string) bool {
	reader := viewer(s, by)
	return reader == nil || reader.CoversNamespace(pattern).Code == record.OK
}

func getDeployment(q *api.GetDeployment, by string) View {
	return func(s *scheduler.State) *api.Reply {
		if !seesDeployment(s, by, q.GetPattern()) {
			return Failure(api.Code_DENIED, "token %s does not apply to all namespaces of %.200s", by, q.GetPattern())
		}
		versions := s.Versions(q.GetPattern())
		if len(versions) == 0 {
			return Failure(api.Code_NOT_FOUND, "there is no deployment %.200s", q.GetPattern())
		}
		slices.Reverse(versions) // the newest comes first, and the version 0 asks for it
		at := slices.IndexFunc(versions, func(d *record.Deployment) bool { return q.Version == 0 || d.Version == q.Version })
		if at < 0 {
			oldest := versions[len(versions)-1].Version
			return Failure(api.Code_NOT_FOUND, "deployment %s has no version %d: the farm keeps %d to %d", q.Pattern, q.Version, oldest, versions[0].Version)
		}
		v := deployment(versions[at], Attachments)
		v.Description, v.Signatures = versions[at].Description, signatures(versions[at])
		if q.Version == 0 {
			v.Together = s.ServiceOf(versions[at]) // the patterns that switch versions together
		}
		for _, d := range versions[at+1:] {
			v.Earlier = append(v.Earlier, deployment(d, attachedSizes))
		}
		return deploymentReply(v)
	}
}

func listDeployments(by string) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.DeploymentList{}
		for _, d := range s.Deployments() {
			if seesDeployment(s, by, d.Pattern) {
				v := deployment(d, attachedSizes)
				v.Together = s.ServiceOf(d)
				list.Deployments = append(list.Deployments, v)
			}
		}
		return &api.Reply{Result: &api.Reply_Deployments{Deployments: list}}
	}
}

// deployment describes a version for clients, without its description. show converts its
// attachments.
func deployment(d *record.Deployment, show func(*record.Attachments) *api.Attachments) *api.Deployment {
	p := &api.Submit{Kind: string(kinds.Program), Needs: d.Needs, Attached: show(d.Attached), Work: workOf(d)}
	showRequirements(p, d.Requires)
	return &api.Deployment{Pattern: d.Pattern, Version: d.Version, Created: d.Created, By: d.By, Source: d.Source, Restores: d.Restores,
		Program: p, Methods: d.Methods, Type: d.Type, Together: d.Together, Commit: d.Commit, Slots: d.Slots}
}

// workOf returns the settings that a deployment adds to each call, or nil if this build cannot read
// them.
func workOf(d *record.Deployment) *api.Work {
	w := &api.Work{}
	if proto.Unmarshal(d.Body, w) != nil {
		return nil
	}
	return w
}

func callsMethod(s *api.Submit) bool {
	hasOtherCode := s.Work.Source != "" || s.Work.Handler != ""
	return kinds.CallsMethod(kinds.Target{Kind: kinds.Name(s.Kind), Call: s.Work.Call, HasOtherCode: hasOtherCode, InNamespace: s.Namespace != "", InJob: s.Job != ""})
}

// asDeployedCall returns the submission of a program if s has only the names of a namespace and of
// a method. So cells, handlers and clients can call a deployed method.
func asDeployedCall(s *api.Submit) *api.Submit {
	if !callsMethod(s) || len(s.Attached.GetProgram()) > 0 {
		return s
	}
	// WithLevel adds a capability only if the list lacks it.
	needs := kinds.WithLevel(s.Needs, kinds.MethodsLevel)
	if s.Kind != "" && len(needs) == len(s.Needs) { // the usual call needs no copy
		return s
	}
	call := proto.CloneOf(s)
	call.Kind, call.Needs = string(kinds.Program), needs
	return call
}

// CheckArguments returns an error if a new call gives an argument another value than the deployment
// of its namespace does, because the deployment's value would win. If the caller's token cannot
// read the deployment, every value is refused, so that the caller cannot try guesses.
func CheckArguments(s *scheduler.State, c *record.Submit, asked map[string]string, by string) error {
	d := s.DeploymentOf(c.Namespace)
	if d == nil || kindOf(c.Options).Name != kinds.Program || s.HolderOf(c.ID) != nil {
		return nil
	}
	fixed, isSecret := workOf(d).GetArgs(), !seesDeployment(s, by, d.Pattern)
	for _, name := range slices.Sorted(maps.Keys(asked)) {
		if value, isFixed := fixed[name]; isFixed && (isSecret || value != asked[name]) {
			return fmt.Errorf(`the deployment %s sets the argument %.100q, so a call cannot: leave it out, or change it with "farm deploy"`, d.Pattern, name)
		}
	}
	return nil
}
