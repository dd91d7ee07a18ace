package tasks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/api"
)

// DeploymentInfo describes one version of a deployment.
type DeploymentInfo struct {
	Pattern  string
	Version  uint64    // from 1
	Created  time.Time // when this version took effect
	By       string    // ID of the token that has deployed it, and whose rights its messages have; empty in an open farm
	Source   string    // import path of the package
	Methods  []string  // sorted names such as Account.Deposit
	Restores uint64    // for a rollback: the version that it repeats

	// Archs are the architectures of the program. The sizes are those of its executables and of the
	// shared files.
	Archs                     []string
	ProgramBytes, SharedBytes int64

	// These fields are as in Deployment.
	Grants    []string
	Args      map[string]string
	Labels    map[string]string
	CPUs      int
	Memory    int64
	Resources map[string]int

	// Earlier has the kept versions before this one, the newest first. Only Client.Deployment
	// returns it.
	Earlier []*DeploymentInfo

	// Only Client.Deploy and Client.RollbackDeployment set the following fields.
	Unchanged  bool     // the deployment had this program and these settings already
	Warnings   []string // facts about the switch, such as the structs that cannot be receivers
	Overridden []string // the refusals that were accepted, or that force has overridden

	Type     string   // the only struct that the pattern serves, or empty
	Together []string // the other patterns of its service, sorted
	Slots    int      // as in Deployment
	// Commit is the Git commit from which this program was first deployed, or empty. It ends with
	// "-dirty" if the repository had further changes.
	Commit string
	// Signatures describes the Methods, by their names. Client.Deployments and the versions in
	// Earlier lack it.
	Signatures map[string]Signature
}

// Signature describes a deployed method for its callers.
type Signature struct {
	Text string // for people, such as "(to string, n int) error"
	// IsString has an element for each parameter except a first context, which reports whether the
	// underlying type is string. For a variadic parameter it describes the elements.
	IsString []bool
	Nullable []bool // like IsString: whether the type can be nil, or reads its JSON itself
	Variadic bool
	Read     bool // its source permits Client.ReadObject
}

// DeployedMethods describes the methods that a namespace runs. It sets only Pattern, Version, Type,
// Methods and Signatures, and needs only the right for that namespace. Errors include ErrNotFound.
func (c *Client) DeployedMethods(ctx context.Context, namespace string) (*DeploymentInfo, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListMethods{ListMethods: &api.ListMethods{Namespace: namespace}}})
	if err != nil {
		return nil, fmt.Errorf("methods of %s: %w", namespace, err)
	}
	return newDeployment(r.GetDeployment()), nil
}

// Deployments returns the present versions of the deployments to which the token applies, sorted by
// pattern.
func (c *Client) Deployments(ctx context.Context) ([]*DeploymentInfo, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListDeployments{ListDeployments: &api.ListDeployments{}}})
	if err != nil {
		return nil, fmt.Errorf("deployments: %w", err)
	}
	var out []*DeploymentInfo
	for _, d := range r.GetDeployments().GetDeployments() {
		out = append(out, newDeployment(d))
	}
	return out, nil
}

// Deployment returns the deployment with exactly this pattern, and its earlier versions. Errors
// include ErrNotFound.
func (c *Client) Deployment(ctx context.Context, pattern string) (*DeploymentInfo, error) {
	d, err := c.deployment(ctx, pattern, presentVersion)
	if err != nil {
		return nil, fmt.Errorf("deployment %s: %w", pattern, err)
	}
	return newDeployment(d), nil
}

// RemoveDeployment removes a deployment with all its versions. Its namespaces stay. The error is
// ErrConflict while calls wait for it or schedules call it, unless force is set, which cancels the
// calls. Errors also include ErrNotFound.
func (c *Client) RemoveDeployment(ctx context.Context, pattern string, force bool) error {
	if _, err := c.Deployment(ctx, pattern); err != nil {
		return err
	}
	_, err := c.do(ctx, &api.Call{Op: &api.Call_RemoveDeployment{RemoveDeployment: &api.RemoveDeployment{Pattern: pattern, Force: force}}})
	if err != nil && !errors.Is(err, ErrNotFound) { // a request that is repeated after a lost reply finds nothing
		return fmt.Errorf("remove deployment %s: %w", pattern, err)
	}
	return nil
}

// presentVersion asks Client.deployment for the version that is in effect.
const presentVersion = 0

// deployment returns a version of a deployment with its description.
func (c *Client) deployment(ctx context.Context, pattern string, version uint64) (*api.Deployment, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_GetDeployment{GetDeployment: &api.GetDeployment{Pattern: pattern, Version: version}}})
	return r.GetDeployment(), err
}

// deploymentIfAny returns the present version of a deployment, or nil.
func (c *Client) deploymentIfAny(ctx context.Context, pattern string) (*api.Deployment, error) {
	d, err := c.deployment(ctx, pattern, presentVersion)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return d, err
}

func newDeployment(d *api.Deployment) *DeploymentInfo {
	task := readTask(d.GetProgram()) // the farm keeps the program in the form of a submission
	attached := d.GetProgram().GetAttached()
	program := storedProgram(attached.GetProgram())
	info := &DeploymentInfo{
		Pattern: d.GetPattern(), Version: d.GetVersion(), Created: unixTime(d.GetCreated()), By: d.GetBy(),
		Source: d.GetSource(), Methods: d.GetMethods(), Restores: d.GetRestores(),
		Archs: program.Archs(), ProgramBytes: program.Size(), SharedBytes: int64(attached.GetShared().GetSize()),
		Grants: task.Grants, Args: task.Args, Labels: task.Labels, CPUs: task.CPUs, Memory: task.Memory, Resources: task.Resources,
		Type: d.GetType(), Slots: int(d.GetSlots()), Commit: d.GetCommit(), Signatures: map[string]Signature{},
	}
	for _, pattern := range d.GetTogether() {
		// Leave out the deployment's own pattern, which can have been narrower in an earlier
		// version.
		if !patternIncludes(info.Pattern, pattern) {
			info.Together = append(info.Together, pattern)
		}
	}
	for _, s := range d.GetSignatures() {
		info.Signatures[s.Method] = Signature{Text: s.Text, IsString: s.IsString, Nullable: s.Nullable, Variadic: s.Variadic, Read: s.Read}
	}
	for _, earlier := range d.GetEarlier() {
		info.Earlier = append(info.Earlier, newDeployment(earlier))
	}
	return info
}
