package localfarm

import (
	"errors"
	"fmt"
	"strings"

	"farm/internal/sandbox"
	"farm/internal/work/kinds"
)

// allow returns the variables with which the nodes run programs and commands, as far as the farm is secured and
// this system can confine them. Older releases would refuse flags.
func (c *Cluster) allow() (env []string, err error) {
	if c.token == nil {
		if len(c.opt.Grants) > 0 {
			return nil, errors.New("an open farm runs no programs or commands, so it has no use for grants: remove --open or --grant")
		}
		return nil, nil
	}
	grants, err := sandbox.ParseGrants(c.opt.Grants)
	if err == nil {
		err = grants.CheckApart([]string{c.opt.Dir})
	}
	if err != nil {
		return nil, err
	}
	var allowed []string
	for _, kind := range []kinds.Name{kinds.Program, kinds.Command} {
		err := sandbox.Check(kind)
		if err == nil && c.opt.WorkDir == "" {
			err = sandbox.MakeWorkRoot(sandbox.WorkRoot(""))
		}
		if err == nil {
			allowed = append(allowed, kind.Plural())
		} else {
			c.lacks = append(c.lacks, fmt.Errorf("this farm runs no %s: %w", kind.Plural(), err))
		}
	}
	if len(allowed) == 0 && len(grants) > 0 {
		return nil, errors.Join(c.lacks...)
	}
	list := strings.Join(allowed, ",")
	return []string{"FARM_NODE_ALLOW=" + list, sandbox.CheckedVariable + "=" + list, "FARM_NODE_HIDE=" + c.opt.Dir, "FARM_NODE_WORK_DIR=" + c.opt.WorkDir}, nil
}

// Lacks returns an error for each kind of work that a secured farm does not run, because this system cannot confine it.
func (c *Cluster) Lacks() []error { return append([]error(nil), c.lacks...) }
