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
// sandbox is called plain. The owner in a runner.Plain is the only token whose work may run that
// way; without an owner, all work may.

// chooseSandbox decides whether the allowed kinds run in the sandbox, and checks that they can run
// that way.
func (p *parsedAllowance) chooseSandbox(spec Allowance) error {
	switch {
	case spec.NoSandbox || spec.NoSandboxFor != "":
		p.plain = &runner.Plain{Owner: spec.NoSandboxFor}
	case spec.SandboxOptionalFor != "":
		if err := names.Name.Check("token name", spec.SandboxOptionalFor); err != nil {
			return err
		}
		p.sandboxErr = sandbox.Missing(p.kinds)
		if p.sandboxErr != nil {
			p.plain = &runner.Plain{Owner: spec.SandboxOptionalFor}
		}
	}
	for _, kind := range p.kinds {
		if err := p.checkKind(kind); err != nil {
			return fmt.Errorf("cannot allow %s: %w", kind.Plural(), err)
		}
	}
	if p.plain == nil {
		return nil
	}
	return p.grants.CheckPlain()
}

// hereOwner returns the token whose commands with --here may leave the sandbox, if the sandbox
// would keep them from creating files in the folder of their client. It returns nil if there is no
// such token, or if the operator has asked for protection that only the sandbox gives.
func (p *parsedAllowance) hereOwner(spec Allowance) *runner.Plain {
	if spec.SandboxOptionalFor == "" || p.plain != nil || spec.hidesUserPaths() || p.grants.CheckPlain() != nil {
		return nil
	}
	return &runner.Plain{Owner: spec.SandboxOptionalFor}
}

// checkKind returns an error if this system cannot run a kind in the chosen way.
func (p *parsedAllowance) checkKind(kind kinds.Name) error {
	if p.plain != nil {
		return sandbox.CheckPlain(kind)
	}
	if missing := sandbox.Missing([]kinds.Name{kind}); missing != nil {
		return fmt.Errorf("%w; or add --no-sandbox if you trust everybody who may run %s", missing, kind.Plural())
	}
	return sandbox.Check(kind)
}

// checkOpenFarm returns an error if the allowance is too wide for a farm without tokens.
func (p *parsedAllowance) checkOpenFarm() error {
	switch {
	case slices.Contains(p.kinds, kinds.Command):
		return errors.New("an open farm never runs commands, because everybody could use this machine: give a secret or token, or remove --allow commands. " +
			`A worker needs --token-file with the output of "farm token create --worker"`)
	case p.plain != nil:
		return errors.New("an open farm never runs programs without the sandbox, because everybody could use this machine: give a secret or token")
	}
	return nil
}

// capabilities returns the capabilities of the grants and of the allowed kinds' feature levels. A
// worker without the sandbox has a further capability that shows this.
func (p *parsedAllowance) capabilities() []string {
	list := p.grants.Capabilities()
	if len(p.kinds) > 0 { // the leader adds these only for worker machines, but the worker of a node needs them too
		list = append(list, kinds.LevelCapability(kinds.AttributesLevel), kinds.LevelCapability(kinds.LargeFilesLevel))
	}
	if p.plain != nil {
		list = append(list, kinds.NoSandboxCapability(p.plain.Owner))
	}
	return list
}

// warnIfUnsandboxed logs one line if the work runs without the sandbox.
func (p *parsedAllowance) warnIfUnsandboxed(log *slog.Logger) {
	switch {
	case p.sandboxErr != nil:
		log.Warn("this system has no sandbox, so only one token can run programs and commands here, and they reach all files of this user",
			"token", p.plain.Owner, "reason", p.sandboxErr)
	// An Owner needs no warning: that user has asked for it, and only their own work runs here.
	case p.plain != nil && p.plain.Owner == "":
		log.Warn("programs and commands run without the sandbox, so they reach all files and tokens of this user")
	}
}
