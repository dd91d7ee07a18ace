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

// A deployment gives the namespaces of a pattern one program, of which the farm keeps several
// versions. A service is a set of patterns that switch versions together. This file has the
// operations on deployments, and then the rules for submissions that call a deployed method.

// deploymentOperation continues OperationOf with the calls that concern deployments.
func deploymentOperation(call *api.Call) *Operation {
	switch op := call.Op.(type) {
	case *api.Call_Deploy:
		newest := &api.GetDeployment{Pattern: op.Deploy.GetDeployment().GetPattern()}
		return &Operation{
			Command: func(*scheduler.State, int64) (record.Command, error) { return deploy(op.Deploy) },
			Reply:   getDeployment(newest, call.By),
		}
	case *api.Call_RemoveDeployment:
		return removeDeployment(op.RemoveDeployment)
	case *api.Call_GetDeployment:
		return &Operation{Reply: getDeployment(op.GetDeployment, call.By)}
	case *api.Call_ListMethods:
		return &Operation{Reply: listMethods(op.ListMethods.GetNamespace(), call.By)}
	case *api.Call_ListDeployments:
		return &Operation{Reply: listDeployments(call.By)}
	}
	return securityOperation(call)
}

// deploy returns the command that deploys the pattern of a request, together with the other
// patterns of its service. An error describes a mistake in the request.
func deploy(req *api.Deploy) (record.Command, error) {
	if len(req.GetOthers()) >= kinds.MaxServicePatterns {
		return nil, fmt.Errorf("a service can have %d patterns", kinds.MaxServicePatterns)
	}
	cmd, err := deployPattern(req)
	if err != nil {
		return nil, err
	}
	for _, other := range req.Others {
		otherCmd, err := deployPattern(other)
		if err != nil {
			return nil, err
		}
		cmd.Others = append(cmd.Others, *otherCmd)
	}
	return cmd, nil
}

// deployPattern returns the command for one pattern. It ignores req.Others.
func deployPattern(req *api.Deploy) (*record.Deploy, error) {
	asked := req.GetDeployment()
	program := asked.GetProgram()
	if program == nil {
		return nil, errors.New("the deployment has no program")
	}
	// The program is checked and converted like the submission of a task.
	work := &api.Work{Args: program.Work.GetArgs(), FileAttributes: program.Work.GetFileAttributes()}
	task, err := Submit(&api.Submit{Kind: string(kinds.Program), Work: work, Needs: program.Needs, Attached: program.Attached,
		Cpus: program.Cpus, Memory: program.Memory, Resources: program.Resources, Duration: program.Duration})
	if err != nil {
		return nil, err
	}
	opts := task.Options
	// A worker must support the feature level of each feature that the deployment uses.
	needs := kinds.WithLevel(opts.Needs, kinds.MethodsLevel)
	needs = kinds.WithLevel(needs, kinds.DeploymentsLevel)
	if asked.Slots > 0 {
		needs = kinds.WithLevel(needs, kinds.OwnSlotsLevel)
	}
	if attached := opts.Attached; attached != nil && len(attached.Program) == 1 { // the program was built for only one architecture
		needs = append(needs, kinds.ArchCapability(attached.Program[0].Arch))
	}
	deployment := record.Deployment{
		Pattern:     asked.Pattern,
		Source:      asked.Source,
		Restores:    asked.Restores,
		Needs:       slices.Compact(slices.Sorted(slices.Values(needs))),
		Requires:    opts.Requires,
		Attached:    opts.Attached,
		Body:        task.Body,
		Methods:     asked.Methods,
		Description: asked.Description,
		Type:        asked.Type,
		Commit:      asked.Commit,
		Slots:       asked.Slots,
	}
	return &record.Deploy{Deployment: deployment, Base: req.Base, Changed: req.Changed, Force: req.Force, Widens: req.Widens}, nil
}

func removeDeployment(req *api.RemoveDeployment) *Operation {
	reply := func(*scheduler.State) *api.Reply { return deploymentReply(&api.Deployment{Pattern: req.GetPattern()}) }
	return removal(&record.RemoveDeployment{Pattern: req.GetPattern(), Force: req.GetForce()}, reply)
}

func deploymentReply(desc *api.Deployment) *api.Reply {
	return &api.Reply{Result: &api.Reply_Deployment{Deployment: desc}}
}

// seesDeployment reports whether the caller's token applies to a whole pattern. The right for one
// namespace is not enough, because the arguments and files of a deployment can be secrets.
func seesDeployment(s *scheduler.State, by, pattern string) bool {
	reader := readerToken(s, by)
	return reader == nil || reader.CoversNamespace(pattern).Code == record.OK
}

// getDeployment returns a view of one version of a deployment, with a summary of each earlier
// version. The version 0 asks for the newest.
func getDeployment(req *api.GetDeployment, by string) View {
	return func(s *scheduler.State) *api.Reply {
		if !seesDeployment(s, by, req.GetPattern()) {
			return ErrorReply(api.Code_DENIED, "token %s does not apply to all namespaces of %.200s", by, req.GetPattern())
		}
		versions := s.Versions(req.GetPattern())
		if len(versions) == 0 {
			return ErrorReply(api.Code_NOT_FOUND, "there is no deployment %.200s", req.GetPattern())
		}
		slices.Reverse(versions) // now the newest comes first
		index := slices.IndexFunc(versions, func(d *record.Deployment) bool { return req.Version == 0 || d.Version == req.Version })
		if index < 0 {
			oldest := versions[len(versions)-1].Version
			return ErrorReply(api.Code_NOT_FOUND, "deployment %s has no version %d: the farm keeps %d to %d", req.Pattern, req.Version, oldest, versions[0].Version)
		}
		version := versions[index]
		desc := describeDeployment(version, Attachments)
		desc.Description = version.Description
		desc.Signatures = describeSignatures(version)
		if req.Version == 0 { // ServiceOf knows only the patterns of a present version
			desc.Together = s.ServiceOf(version)
		}
		for _, d := range versions[index+1:] {
			desc.Earlier = append(desc.Earlier, describeDeployment(d, describeAttachmentSizes))
		}
		return deploymentReply(desc)
	}
}

func listDeployments(by string) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.DeploymentList{}
		for _, d := range s.Deployments() {
			if seesDeployment(s, by, d.Pattern) {
				desc := describeDeployment(d, describeAttachmentSizes)
				desc.Together = s.ServiceOf(d)
				list.Deployments = append(list.Deployments, desc)
			}
		}
		return &api.Reply{Result: &api.Reply_Deployments{Deployments: list}}
	}
}

// describeDeployment describes a version for clients. It omits the field Description, which has the
// types and methods of the program.
func describeDeployment(d *record.Deployment, describeAttached func(*record.Attachments) *api.Attachments) *api.Deployment {
	program := &api.Submit{Kind: string(kinds.Program), Needs: d.Needs, Attached: describeAttached(d.Attached), Work: deploymentWork(d)}
	addRequirements(program, d.Requires)
	return &api.Deployment{
		Pattern:  d.Pattern,
		Version:  d.Version,
		Created:  d.Created,
		By:       d.By,
		Source:   d.Source,
		Restores: d.Restores,
		Program:  program,
		Methods:  d.Methods,
		Type:     d.Type,
		Together: d.Together,
		Commit:   d.Commit,
		Slots:    d.Slots,
	}
}

// deploymentWork returns the settings that a deployment adds to each call, or nil if this build
// cannot read them.
func deploymentWork(d *record.Deployment) *api.Work {
	work := &api.Work{}
	if proto.Unmarshal(d.Body, work) != nil {
		return nil
	}
	return work
}

// callsMethod reports whether a submission calls a method of a program in a namespace.
func callsMethod(req *api.Submit) bool {
	hasOtherCode := req.Work.Source != "" || req.Work.Handler != ""
	return kinds.CallsMethod(kinds.Target{
		Kind:         kinds.Name(req.Kind),
		Call:         req.Work.Call,
		HasOtherCode: hasOtherCode,
		InNamespace:  req.Namespace != "",
		InJob:        req.Job != "",
	})
}

// asDeployedCall completes a submission that calls a method without a program of its own: the
// result has the kind Program, and needs a worker that can run methods. So cells, handlers and
// clients can call a deployed method with only the names of a namespace and of the method. Other
// submissions are returned unchanged.
func asDeployedCall(req *api.Submit) *api.Submit {
	if !callsMethod(req) || len(req.Attached.GetProgram()) > 0 {
		return req
	}
	needs := kinds.WithLevel(req.Needs, kinds.MethodsLevel)
	hasLevelAlready := len(needs) == len(req.Needs)
	if req.Kind != "" && hasLevelAlready { // the usual call needs no copy
		return req
	}
	call := proto.CloneOf(req)
	call.Kind, call.Needs = string(kinds.Program), needs
	return call
}

// CheckArguments returns an error if a new call gives an argument another value than the deployment
// of its namespace does, because the deployment's value would win. If the caller's token cannot
// read the deployment, every value is refused, so that the caller cannot try guesses.
func CheckArguments(s *scheduler.State, cmd *record.Submit, asked map[string]string, by string) error {
	deployment := s.DeploymentOf(cmd.Namespace)
	if deployment == nil || kindOf(cmd.Options).Name != kinds.Program {
		return nil
	}
	if s.HolderOf(cmd.ID) != nil { // the call repeats an existing task
		return nil
	}
	fixed := deploymentWork(deployment).GetArgs()
	isSecret := !seesDeployment(s, by, deployment.Pattern)
	for _, name := range slices.Sorted(maps.Keys(asked)) {
		if value, isFixed := fixed[name]; isFixed && (isSecret || value != asked[name]) {
			return fmt.Errorf(`the deployment %s sets the argument %.100q, so a call cannot: leave it out, or change it with "farm deploy"`, deployment.Pattern, name)
		}
	}
	return nil
}
