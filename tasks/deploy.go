package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/program/deploycheck"
	"farm/internal/value/schema"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/payload"
)

// A deployment has three steps. The program runs once on a worker, and describes its types and
// methods. The client adds the facts that only the source tells. Then switchTo compares the
// description with that of the present version, and asks the farm to switch.

const (
	// maxDeployRounds is how often a deployment repeats its check because other clients have
	// deployed meanwhile.
	maxDeployRounds = 10
	// describeKeep is how long the farm keeps the task that has described a program.
	describeKeep = 10 * time.Minute
	// describePriority lets that task pass the work that waits for a worker.
	describePriority = 1000
	// describeCancelTime limits the cancellation of that task after its context has ended.
	describeCancelTime = 2 * time.Second
)

// Deployment binds a program to the namespaces of a pattern, also to future ones. Each call,
// message, timer and schedule in these namespaces then runs that program, and callers need only the
// name of a method.
type Deployment struct {
	// Pattern is a name in which '*' stands for any text, such as "acct-*". No name can match two
	// deployments. With a type, as in "acct-*=Account", its namespaces run only the methods of that
	// struct. If the pattern includes that of one deployment of the same package, it takes over its
	// versions and timers.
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

	// Accept has the names of the refusals that do not stop the deployment. The error of
	// Client.Deploy shows each name. A name stands for one change, so it can stay in the list: it
	// accepts no later change.
	Accept []string
	// Force overrides all refusals, also those for waiting calls. See DeploymentInfo.Overridden.
	Force bool

	// Together has up to 15 further patterns in the form of Pattern. All patterns switch and roll
	// back together, so later versions must name all of them too.
	Together []string
	// Slots lets each worker run up to this number of calls of these patterns, beside its ordinary
	// slots. The limit is 1,000.
	Slots int
}

// Deploy creates a deployment, or adds a version to it. Each call that starts after Deploy has
// returned runs the new program, whenever it was submitted.
//
//	program, err := c.Build(ctx, "./bank", tasks.BuildOptions{})
//	…
//	info, err := c.Deploy(ctx, tasks.Deployment{Pattern: "acct-*", Program: program})
//
// Deploy first runs the program once on a worker, where it describes its fields and methods. So
// Deploy waits while no worker can run it. A paused queue does not delay it, unless the token is
// limited to some queues.
//
// The error is ErrConflict if the program cannot read all state that the earlier versions may have
// stored, or cannot take a call that waits, or introduces a wrong result, as a shifted list with
// iota or a forgotten argument does. It names each cause, and the remedy.
func (c *Client) Deploy(ctx context.Context, d Deployment) (*DeploymentInfo, error) {
	info, err := c.deploy(ctx, d)
	if err != nil {
		return nil, fmt.Errorf("deploy %s: %w", d.Pattern, err)
	}
	return info, nil
}

func (c *Client) deploy(ctx context.Context, d Deployment) (*DeploymentInfo, error) {
	targets, err := deploycheck.ParseTargets(append([]string{d.Pattern}, d.Together...))
	if err != nil {
		return nil, conn.Invalid(err)
	}
	if d.Slots < 0 || d.Slots > kinds.MaxDeployedSlots {
		return nil, fmt.Errorf("%w: Slots must be between 0 and %d", ErrInvalid, kinds.MaxDeployedSlots)
	}
	if d.Program == nil {
		return nil, fmt.Errorf("%w: a deployment needs a Program", ErrInvalid)
	}
	if err := d.Program.payload().CheckMethods(); err != nil {
		return nil, err
	}
	program, parcels, err := c.deployedProgram(ctx, d)
	if err != nil {
		return nil, err
	}
	warnings, err := checkMessages(ctx, d.Program, program)
	if err != nil {
		return nil, err
	}
	description, err := c.describe(ctx, program, parcels)
	if err != nil {
		return nil, err
	}
	next := serviceUpdate{parcels: parcels, force: d.Force, accept: d.Accept, warnings: warnings}
	next.readers = sync.OnceValue(func() payload.Readers { return d.Program.payload().Readers(ctx) })
	// Add the facts that only the source tells to the description.
	if err := d.Program.payload().Annotate(ctx, description); err != nil {
		next.refusals = []string{"source: farm cannot check its constants: " + err.Error() + ": keep the folder of the program until it is deployed"}
	}
	if err := d.Program.payload().MarkSpareTypes(ctx, description); err != nil {
		next.warnings = append(next.warnings, "the check does not know which types the program uses: "+err.Error())
	}
	origin := d.Program.payload().Origin(ctx)
	// Reads are the methods with the line //farm:read. Removers are the types whose methods seem to
	// call farm.RemoveNamespace.
	deploycheck.AddSignatures(description, origin.Signatures)
	deploycheck.MarkReads(description, origin.Reads)
	deploycheck.MarkRemovers(description, origin.Removers)
	description.Flags = d.hiddenFlags(origin.Tags) // the names of the files and the build tags
	for _, target := range targets {
		served, err := target.Served(description) // with a type in the pattern, only that struct
		if err != nil {
			return nil, conn.Invalid(err)
		}
		msg := &api.Deployment{Pattern: target.Pattern, Type: target.Type, Source: description.Package, Commit: origin.Commit, Program: program,
			Slots: uint32(d.Slots), Methods: deploycheck.Methods(served)}
		next.versions = append(next.versions, version{Deployment: msg, description: served})
	}
	return c.switchTo(ctx, next)
}

// deployedProgram returns the program of a deployment as a call of its methods would bring it.
func (c *Client) deployedProgram(ctx context.Context, d Deployment) (*api.Submit, []*payload.Parcel, error) {
	t := Task{Program: d.Program, Shared: d.Shared, Files: d.Files, Grants: d.Grants, Args: d.Args, Labels: d.Labels,
		CPUs: d.CPUs, Memory: d.Memory, Resources: d.Resources}
	msg, err := t.request(false /* wait */)
	if err != nil {
		return nil, nil, err
	}
	msg.Id = "" // each call has its own
	msg.Needs = kinds.WithLevel(msg.Needs, kinds.MethodsLevel)
	content := t.content()
	content.Attributes = true // the files keep their modes
	attachments, err := content.Attachments(ctx)
	attachments.AddTo(msg)
	return msg, attachments.Parcels, err
}

// describe runs the task in which a program describes itself.
func (c *Client) describe(ctx context.Context, program *api.Submit, parcels []*payload.Parcel) (*schema.Description, error) {
	msg := proto.CloneOf(program)
	msg.Id = "deploy-" + NewID()
	msg.Work.Call = schema.DescribeCall
	msg.Needs = kinds.WithLevel(msg.Needs, kinds.DeploymentsLevel)
	msg.Keep, msg.Priority = int64(describeKeep), describePriority
	msg.Awaited, msg.ReportsWaits = true, true // this client waits for the task, and sees its failure
	err := c.submitDespitePause(ctx, msg, parcels)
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
	return description, nil
}

// submitDespitePause submits a task to the default queue. While that is paused, the task gets a new
// queue with the name of its ID, so that an operator can deploy a fix before the calls resume. A
// token that is limited to some queues has no way around their pause.
func (c *Client) submitDespitePause(ctx context.Context, msg *api.Submit, parcels []*payload.Parcel) error {
	queue, err := c.Queue(ctx, DefaultQueue)
	if err != nil {
		return err
	}
	if queue.Paused {
		inOwnQueue := proto.CloneOf(msg)
		inOwnQueue.Queue = msg.Id
		if _, err := c.farm.Payload.Do(ctx, conn.SubmitCall(ctx, inOwnQueue), parcels); !errors.Is(err, ErrDenied) {
			return err
		}
	}
	_, err = c.farm.Payload.Do(ctx, conn.SubmitCall(ctx, msg), parcels)
	return err
}

// RollbackDeployment deploys an earlier version again, under a new number. The version 0 stands for
// the version before the present one. It makes the same check as Deploy, so it refuses an earlier
// version that lacks a stored field, unless accept has the name of that refusal, as in
// Deployment.Accept. It may undo a change of constants or settings. Errors include ErrNotFound if
// the farm does not keep that version.
//
// The patterns that were deployed together form a service, and go back together. If one has joined
// the service after that version, the error is ErrConflict. With force, such a pattern leaves the
// service and keeps its present version.
func (c *Client) RollbackDeployment(ctx context.Context, pattern string, version uint64, force bool, accept ...string) (*DeploymentInfo, error) {
	info, err := c.rollback(ctx, pattern, version, force, accept)
	if err != nil {
		return nil, fmt.Errorf("roll back %s: %w", pattern, err)
	}
	return info, nil
}

func (c *Client) rollback(ctx context.Context, pattern string, number uint64, force bool, accept []string) (*DeploymentInfo, error) {
	present, err := c.deployment(ctx, pattern, presentVersion)
	if err != nil {
		return nil, err
	}
	target, err := c.earlierVersion(ctx, pattern, number)
	if err != nil {
		return nil, err
	}
	next := serviceUpdate{versions: []version{target}, force: force, accept: accept}
	for _, other := range present.Together {
		if other == pattern {
			continue
		}
		otherTarget, err := c.earlierVersion(ctx, other, number)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		// Each pattern numbers its own versions, so equal numbers belong together only if the
		// patterns were deployed together then.
		wasTogether := len(target.Together) > 0 && slices.Equal(target.Together, otherTarget.GetTogether())
		belongs := number == 0 || wasTogether
		switch {
		case err == nil && belongs:
			next.versions = append(next.versions, otherTarget)
		case !force:
			return nil, fmt.Errorf("%w: %s has joined the service after version %d: remove that deployment, or let --force leave it at its present version",
				ErrConflict, other, target.Restores)
		}
	}
	return c.switchTo(ctx, next)
}

// earlierVersion returns a kept version for a rollback. The number 0 stands for the version before
// the present one.
func (c *Client) earlierVersion(ctx context.Context, pattern string, number uint64) (version, error) {
	if number == 0 {
		present, err := c.deployment(ctx, pattern, presentVersion)
		if err != nil {
			return version{}, err
		}
		if len(present.Earlier) == 0 {
			return version{}, fmt.Errorf("%w: the deployment has no version before version %d", ErrNotFound, present.Version)
		}
		number = present.Earlier[0].Version
	}
	earlier, err := c.deployment(ctx, pattern, number)
	if err != nil {
		return version{}, err
	}
	description, err := deploycheck.Decode(earlier.Description)
	if err != nil {
		return version{}, conn.Invalid(err)
	}
	// Restores makes the version a rollback.
	earlier.Restores = number
	earlier.Earlier, earlier.Signatures = nil, nil // they belong only to answers
	return version{Deployment: earlier, description: description}, nil
}
