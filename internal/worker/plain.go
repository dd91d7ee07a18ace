package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"farm/internal/sandbox"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/worker/internal/runner"
)

// This file decides whether programs and commands run in the sandbox. Work that runs without the
// sandbox is called plain.

// chooseSandbox decides whether the allowed kinds run in the sandbox, and checks that they can run
// that way.
func (c *allowance) chooseSandbox(a Allowance) error {
	switch {
	case a.NoSandbox || a.NoSandboxFor != "":
		c.plain = &runner.Plain{Owner: a.NoSandboxFor}
	case a.SandboxOptionalFor != "":
		if err := names.Name.Check("token name", a.SandboxOptionalFor); err != nil {
			return err
		}
		c.missing = sandbox.Missing(c.kinds)
		if c.missing != nil {
			c.plain = &runner.Plain{Owner: a.SandboxOptionalFor}
		}
	}
	for _, kind := range c.kinds {
		if err := c.checkKind(kind); err != nil {
			return fmt.Errorf("cannot allow %s: %w", kind.Plural(), err)
		}
	}
	if c.plain == nil {
		return nil
	}
	return c.grants.CheckPlain()
}

// hereOwner returns the token whose commands with --here may leave the sandbox, if the sandbox
// would keep them from creating files in the folder of their client. It returns nil if there is no
// such token, or if the operator has asked for protection that only the sandbox gives.
func (c *allowance) hereOwner(a Allowance) *runner.Plain {
	if a.SandboxOptionalFor == "" || c.plain != nil || a.conceals() || c.grants.CheckPlain() != nil {
		return nil
	}
	return &runner.Plain{Owner: a.SandboxOptionalFor}
}

// checkKind returns an error if this system cannot run a kind in the chosen way.
func (c *allowance) checkKind(kind kinds.Name) error {
	if c.plain != nil {
		return sandbox.CheckPlain(kind)
	}
	if missing := sandbox.Missing([]kinds.Name{kind}); missing != nil {
		return fmt.Errorf("%w; or add --no-sandbox if you trust everybody who may run %s", missing, kind.Plural())
	}
	return sandbox.Check(kind)
}

// checkOpen returns an error if the allowance is too wide for a farm without tokens.
func (c *allowance) checkOpen() error {
	switch {
	case slices.Contains(c.kinds, kinds.Command):
		return errors.New("an open farm never runs commands, because everybody could use this machine: give a secret or token, or remove --allow commands. " +
			`A worker needs --token-file with the output of "farm token create --worker"`)
	case c.plain != nil:
		return errors.New("an open farm never runs programs without the sandbox, because everybody could use this machine: give a secret or token")
	}
	return nil
}

// capabilities returns the capabilities of the grants and of the allowed kinds' feature levels. A
// worker without the sandbox has a further capability that shows this.
func (c *allowance) capabilities() []string {
	list := c.grants.Capabilities()
	if len(c.kinds) > 0 { // the leader adds these only for worker machines, but the worker of a node needs them too
		list = append(list, kinds.LevelCapability(kinds.AttributesLevel), kinds.LevelCapability(kinds.LargeFilesLevel))
	}
	if c.plain != nil {
		list = append(list, kinds.NoSandboxCapability(c.plain.Owner))
	}
	return list
}

// warnOfPlain logs one line if the work runs without the sandbox.
func (c *allowance) warnOfPlain(log *slog.Logger) {
	switch {
	case c.missing != nil:
		log.Warn("this system has no sandbox, so only one token can run programs and commands here, and they reach all files of this user",
			"token", c.plain.Owner, "reason", c.missing)
	// With an Owner, the user has asked for it, for the work of one command.
	case c.plain != nil && c.plain.Owner == "":
		log.Warn("programs and commands run without the sandbox, so they reach all files and tokens of this user")
	}
}
