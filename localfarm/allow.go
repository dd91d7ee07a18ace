package localfarm

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
)

// This file decides whether the nodes run programs and commands, and whether in a sandbox. An open
// farm, which needs no token, runs neither. A secured farm runs what this system supports.

// allowable lists the kinds that a secured farm runs besides cells.
var allowable = []kinds.Name{kinds.Program, kinds.Command}

// chooseAllowedKinds returns the environment variables with which the nodes run programs and
// commands. It also sets c.lacks and c.missingSandbox.
func (c *Cluster) chooseAllowedKinds() (env []string, err error) {
	if c.token == nil {
		return nil, c.checkOpenFarmOptions()
	}
	if !c.opt.NoSandbox {
		c.missingSandbox = sandbox.Missing(allowable)
	}
	grants, err := c.parseGrants()
	if err != nil {
		return nil, err
	}
	var allowed []string
	c.lacks = map[kinds.Name]error{}
	for _, kind := range allowable {
		if err := c.checkKind(kind); err != nil {
			c.lacks[kind] = fmt.Errorf("this farm runs no %s: %w", kind.Plural(), err)
		} else {
			allowed = append(allowed, kind.Plural())
		}
	}
	if len(allowed) == 0 && len(grants) > 0 { // the user wants programs or commands, but gets none
		return nil, errors.Join(c.Lacks()...)
	}
	if len(allowed) == 0 {
		c.missingSandbox = nil // it does not matter, because neither kind runs
		return nil, nil
	}
	list := strings.Join(allowed, ",")
	env = []string{"FARM_NODE_ALLOW=" + list, "FARM_NODE_WORK_DIR=" + c.opt.WorkDir, "FARM_NODE_LOCAL_FOLDER=" + c.opt.Dir}
	if c.opt.NoSandbox {
		return append(env, "FARM_NODE_NO_SANDBOX=true"), nil
	}
	// The sandbox hides the farm's folder. If the system has no sandbox, only the farm's own token
	// may run work.
	owner := names.TokenID(names.FirstToken, c.token.Secret.Fingerprint())
	env = append(env, "FARM_NODE_HIDE="+c.opt.Dir, "FARM_NODE_SANDBOX_OPTIONAL_FOR="+owner)
	if c.runsWithoutSandbox() {
		return env, nil
	}
	// checkKind has tried the sandbox for these kinds, so the nodes need not try it again.
	return append(env, sandbox.CheckedVariable+"="+list), nil
}

// checkOpenFarmOptions returns an error for options that an open farm cannot follow.
func (c *Cluster) checkOpenFarmOptions() error {
	switch {
	case len(c.opt.Grants) > 0:
		return errors.New("an open farm runs no programs or commands, so it has no use for grants: remove --open or --grant")
	case c.opt.NoSandbox:
		return errors.New("an open farm runs no programs or commands: remove --open or --no-sandbox")
	}
	return nil
}

// runsWithoutSandbox reports whether programs and commands run without the sandbox.
func (c *Cluster) runsWithoutSandbox() bool { return c.opt.NoSandbox || c.missingSandbox != nil }

// parseGrants parses ClusterOptions.Grants. It returns an error for grants that need a missing
// sandbox, or that overlap the farm's folder.
func (c *Cluster) parseGrants() (sandbox.Grants, error) {
	grants, err := sandbox.ParseGrants(c.opt.Grants)
	if err != nil {
		return nil, err
	}
	if c.runsWithoutSandbox() {
		if err := grants.CheckPlain(); err != nil {
			return nil, errors.Join(c.missingSandbox, err)
		}
	}
	return grants, grants.CheckApart([]string{c.opt.Dir})
}

// checkKind returns the reason why the nodes cannot run a kind, or nil.
func (c *Cluster) checkKind(kind kinds.Name) error {
	check := sandbox.Check
	if c.runsWithoutSandbox() {
		check = sandbox.CheckPlain
	}
	if err := check(kind); err != nil {
		return err
	}
	if c.opt.WorkDir != "" {
		return nil
	}
	// The nodes will use the default work folder. If that is unusable, the advice names "farm dev",
	// because most commands that start a farm have no --work-dir.
	err := sandbox.MakeWorkRoot(sandbox.WorkRoot(""))
	if unusable, ok := errors.AsType[*sandbox.WorkRootError](err); ok {
		return fmt.Errorf(`%w: keep a farm running with "farm dev --work-dir FOLDER"`, unusable.Err)
	}
	return err
}

// Lacks returns an error for each kind of work that a secured farm does not run, because this
// system cannot.
func (c *Cluster) Lacks() (lacks []error) {
	for _, kind := range slices.Sorted(maps.Keys(c.lacks)) {
		lacks = append(lacks, c.lacks[kind])
	}
	return lacks
}

// LacksByKind returns the texts of Lacks by their kinds, "command" and "program".
func (c *Cluster) LacksByKind() map[string]string {
	texts := map[string]string{}
	for kind, err := range c.lacks {
		texts[string(kind)] = err.Error()
	}
	return texts
}

// MissingSandbox returns the reason why this system has no sandbox, if the farm therefore runs
// programs and commands without it. It then runs them only for the token that Cluster.Token
// returns. The result is nil with ClusterOptions.NoSandbox.
func (c *Cluster) MissingSandbox() error { return c.missingSandbox }
