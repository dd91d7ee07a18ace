package tasks

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/program/schema"
	"farm/internal/run/program/deploycheck"
	"farm/internal/work/feature"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/tasks/internal/cargo"
	"farm/tasks/internal/conn"
)

const (
	// maxDeployRounds is how often a deployment repeats its check because other clients have deployed meanwhile.
	maxDeployRounds = 10
	// describeKeep is how long the farm keeps the task that has described a program.
	describeKeep = 10 * time.Minute
	// describePriority lets that task pass the work that waits for a worker.
	describePriority = 1000
	// describeCancelTime limits the cancellation of that task after its context has ended.
	describeCancelTime = 2 * time.Second
)

// Deployment binds a program to the namespaces of a pattern, also to future ones. Each call, message, timer and
// schedule in these namespaces then runs that program, and callers need only the name of a method.
type Deployment struct {
	// Pattern is a name in which '*' stands for any text, such as "acct-*". No name can match two deployments.
	Pattern string
	// Program has the structs whose methods the namespaces run. See Client.Build.
	Program *Program

	// These fields apply to each call. Task describes them.
	Shared    map[string]string
	Files     map[string][]byte
	Grants    []string
	Args      map[string]string
	Labels    map[string]string
	CPUs      int
	Memory    int64
	Resources map[string]int

	// Force deploys the program even if that strands stored state or waiting calls. See DeploymentInfo.Overridden.
	Force bool
}

// Deploy creates a deployment, or adds a version to it. Each call that starts after Deploy has returned runs the new
// program, whenever it was submitted. Deployments need feature level 7.
//
//	program, err := c.Build(ctx, "./bank", tasks.BuildOptions{})
//	…
//	info, err := c.Deploy(ctx, tasks.Deployment{Pattern: "acct-*", Program: program})
//
// Deploy first runs the program once on a worker, where it describes its fields and methods. So Deploy waits while no
// worker can run it. The error is ErrConflict if the program cannot read all state that the earlier versions may have
// stored, or cannot take a call that waits. It names each such field, and the remedy.
func (c *Client) Deploy(ctx context.Context, d Deployment) (*DeploymentInfo, error) {
	info, err := c.deploy(ctx, d)
	if err != nil {
		return nil, fmt.Errorf("deploy %s: %w", d.Pattern, err)
	}
	return info, nil
}

func (c *Client) deploy(ctx context.Context, d Deployment) (*DeploymentInfo, error) {
	if !names.Name.Valid(strings.ReplaceAll(d.Pattern, "*", "x")) {
		return nil, fmt.Errorf("%w: the pattern must be the name of a namespace, in which '*' stands for any text", ErrInvalid)
	}
	if d.Program == nil {
		return nil, fmt.Errorf("%w: a deployment needs a Program", ErrInvalid)
	}
	if err := d.Program.cargo().CheckMethods(); err != nil {
		return nil, err
	}
	if err := c.conn.Require(ctx, feature.Deployments); err != nil {
		return nil, err
	}
	program, parcels, err := c.deployedProgram(ctx, d)
	if err != nil {
		return nil, err
	}
	warnings, err := c.checkMessages(ctx, d.Program, program)
	if err != nil {
		return nil, err
	}
	description, err := c.describe(ctx, program, parcels)
	if err != nil {
		return nil, err
	}
	next := &api.Deployment{Pattern: d.Pattern, Source: description.Package, Program: program, Methods: deploycheck.Methods(description)}
	return c.switchTo(ctx, version{Deployment: next, description: description, parcels: parcels, warnings: warnings}, d.Force)
}

// deployedProgram returns the program of a deployment as a call of its methods would bring it.
func (c *Client) deployedProgram(ctx context.Context, d Deployment) (*api.Submit, []*cargo.Parcel, error) {
	t := Task{Program: d.Program, Shared: d.Shared, Files: d.Files, Grants: d.Grants, Args: d.Args, Labels: d.Labels,
		CPUs: d.CPUs, Memory: d.Memory, Resources: d.Resources}
	msg, err := t.request(false)
	if err != nil {
		return nil, nil, err
	}
	msg.Id, msg.Needs = "", kinds.WithLevel(msg.Needs, feature.Methods.Level())
	content := t.content()
	content.Attributes = true // all workers for methods know them
	a, err := c.farm.Cargo.Attachments(ctx, content)
	a.AddTo(msg)
	return msg, a.Parcels, err
}

// describe runs the task in which a program describes itself.
func (c *Client) describe(ctx context.Context, program *api.Submit, parcels []*cargo.Parcel) (*schema.Description, error) {
	msg := proto.CloneOf(program)
	msg.Id, msg.Work.Call = "deploy-"+NewID(), schema.DescribeCall
	msg.Needs = kinds.WithLevel(msg.Needs, feature.Deployments.Level()) // only such workers get the calls
	msg.Keep, msg.Priority = int64(describeKeep), describePriority
	_, err := c.farm.Cargo.Do(ctx, conn.SubmitCall(ctx, msg), parcels)
	var info *Info
	if err == nil {
		stopWatching := deploycheck.Watch(ctx, msg.Id)
		info, err = c.Wait(ctx, msg.Id)
		stopWatching()
	}
	if ctx.Err() != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), describeCancelTime)
		defer cancel()
		_, _ = c.Cancel(ctx, msg.Id) // the task is harmless if it stays
	}
	if _, failed := errors.AsType[*TaskError](err); failed {
		return nil, fmt.Errorf("the program does not start on a worker; \"farm logs %s\" has its output: %w", msg.Id, err)
	}
	if err != nil {
		return nil, err
	}
	if len(info.Results) != 1 {
		return nil, fmt.Errorf("%w: task %s has not described the program: %s", ErrLimit, msg.Id, info.Missing)
	}
	description, err := deploycheck.Parse(info.Results[0])
	if err != nil {
		return nil, conn.Invalid(err)
	}
	if err := deploycheck.CheckReceivers(description); err != nil {
		return nil, conn.Invalid(err)
	}
	return description, nil
}

// RollbackDeployment deploys an earlier version again, under a new number. The version 0 stands for the version before
// the present one. It makes the same check as Deploy, so an earlier version that lacks a stored field needs force. Errors
// include ErrNotFound if the farm does not keep that version.
func (c *Client) RollbackDeployment(ctx context.Context, pattern string, version uint64, force bool) (*DeploymentInfo, error) {
	info, err := c.rollback(ctx, pattern, version, force)
	if err != nil {
		return nil, fmt.Errorf("roll back %s: %w", pattern, err)
	}
	return info, nil
}

func (c *Client) rollback(ctx context.Context, pattern string, number uint64, force bool) (*DeploymentInfo, error) {
	if number == 0 {
		present, err := c.deployment(ctx, pattern, 0)
		if err != nil {
			return nil, err
		}
		if len(present.Earlier) == 0 {
			return nil, fmt.Errorf("%w: the deployment has no version before version %d", ErrNotFound, present.Version)
		}
		number = present.Earlier[0].Version
	}
	earlier, err := c.deployment(ctx, pattern, number)
	if err != nil {
		return nil, err
	}
	description, err := deploycheck.Decode(earlier.Description)
	if err != nil {
		return nil, conn.Invalid(err)
	}
	next := &api.Deployment{Pattern: pattern, Source: earlier.Source, Program: earlier.Program, Methods: earlier.Methods, Restores: number}
	return c.switchTo(ctx, version{Deployment: next, description: description}, force)
}

// version is a version of a deployment before its check.
type version struct {
	*api.Deployment
	description *schema.Description
	parcels     []*cargo.Parcel
	warnings    []string // about its source
}

// switchTo checks a version against the present one, and deploys it. The farm refuses it if the present version has
// changed meanwhile, and then the check begins again.
func (c *Client) switchTo(ctx context.Context, next version, force bool) (*DeploymentInfo, error) {
	present, err := c.deploymentIfAny(ctx, next.Pattern)
	if err != nil {
		return nil, err
	}
	for range maxDeployRounds {
		info, refusal := c.replace(ctx, present, next, force)
		if !errors.Is(refusal, ErrConflict) {
			return info, refusal
		}
		base := present.GetVersion()
		if present, err = c.deploymentIfAny(ctx, next.Pattern); err != nil {
			return nil, err
		}
		if present.GetVersion() == base {
			return nil, refusal
		}
	}
	return nil, fmt.Errorf("%w: other clients have deployed %d versions meanwhile; try again", ErrConflict, maxDeployRounds)
}

// replace is one round of switchTo. present is nil for a first deployment.
func (c *Client) replace(ctx context.Context, present *api.Deployment, next version, force bool) (*DeploymentInfo, error) {
	v, stored, err := compareVersions(present, next.description)
	if err != nil {
		return nil, err
	}
	if len(v.Refusals) > 0 && !force {
		remedy := `docs/state.md has these steps under "Change a type"`
		if next.Restores != 0 {
			remedy = "instead of a rollback, deploy the earlier source with these changes"
		}
		return nil, fmt.Errorf("%w: the program cannot read all state that version %d may have stored:\n  %s\n"+
			"%s; --force, or Force in Go, overrides the check", ErrConflict, present.Version, strings.Join(v.Refusals, "\n  "), remedy)
	}
	if present == nil {
		v.Warnings = append(v.Warnings, c.uncheckedWarning(ctx, next.Pattern)...)
	}
	v.Warnings = append(v.Warnings, next.warnings...)
	next.Description = stored
	msg := &api.Deploy{Deployment: next.Deployment, Base: present.GetVersion(), Changed: v.Changed}
	call := &api.Call{Op: &api.Call_Deploy{Deploy: msg}}
	r, err := c.farm.Cargo.Do(ctx, call, next.parcels)
	if force && errors.Is(err, ErrConflict) { // the first request has only asked what force overrides
		v.Refusals, msg.Force = append(v.Refusals, err.Error()), true
		r, err = c.farm.Cargo.Do(ctx, call, next.parcels)
	}
	if err != nil {
		return nil, err
	}
	info := newDeployment(r.GetDeployment())
	info.Unchanged, info.Warnings, info.Overridden = info.Version == present.GetVersion(), v.Warnings, v.Refusals
	return info, nil
}

// compareVersions returns the verdict about a version, and its description for the farm. present can be nil.
func compareVersions(present *api.Deployment, next *schema.Description) (v deploycheck.Verdict, stored []byte, err error) {
	var before *schema.Description
	var unreadable error
	if present != nil {
		before, unreadable = deploycheck.Decode(present.Description)
	}
	v = deploycheck.Compare(before, next)
	if unreadable != nil {
		v.Refusals = slices.Insert(v.Refusals, 0, "nothing was checked: "+unreadable.Error())
	}
	if reflect.DeepEqual(before, v.Description) { // another client can compress it differently
		return v, present.Description, nil
	}
	stored, err = deploycheck.Encode(v.Description)
	return v, stored, err
}

// uncheckedWarning returns a warning if namespaces exist before their first deployment.
func (c *Client) uncheckedWarning(ctx context.Context, pattern string) []string {
	const unchecked = "farm has not checked whether the program reads their state, because they had no deployment"
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_ListNamespaces{ListNamespaces: &api.ListNamespaces{Pattern: pattern, Limit: 1}}}, false)
	switch found := r.GetNamespaces().GetNamespaces(); {
	case len(found) > 0:
		return []string{fmt.Sprintf("namespaces such as %s exist already; %s", found[0].Name, unchecked)}
	case err != nil, r.GetNamespaces().GetMore():
		return []string{"namespaces may exist already; " + unchecked}
	}
	return nil
}
