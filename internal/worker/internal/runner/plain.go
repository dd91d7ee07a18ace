package runner

import (
	"strings"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/worker/internal/outcome"
)

// Plain describes a worker that runs programs and commands without the sandbox.
type Plain struct {
	// Owner is the name or the ID of the only token whose work it runs. If it is empty, the worker
	// serves all tokens.
	Owner string
}

// Admit returns an error if a task needs the sandbox. Another worker may have one. A nil Plain
// admits every task.
func (p *Plain) Admit(task *api.Assign) error {
	switch {
	case p == nil:
		return nil
	case task.By == "": // By is the token whose rights the task has
		return needsSandbox("a task without a token cannot run without the sandbox", "submit it with a token")
	case p.Owner != "" && strings.HasSuffix(task.By, kinds.OutsiderSuffix):
		return needsSandbox("only token "+p.Owner+" may do without the sandbox, which is off on this worker, and another token has started or chosen this task",
			"start it with the token that may")
	case p.Owner != "" && !isToken(task.By, p.Owner):
		return needsSandbox("only token "+p.Owner+" may do without the sandbox, which is off on this worker",
			`start that worker or "farm dev" with --no-sandbox if you trust all tokens`)
	}
	for _, need := range task.Grants {
		if g, _ := kinds.GrantOf(need); g.Access == kinds.Read {
			return needsSandbox("the folder "+g.Folder+" cannot be read-only without the sandbox", "ask for it with --use write:"+g.Folder)
		}
	}
	return nil
}

func needsSandbox(message, advice string) error {
	return Unfit(&outcome.Failure{Kind: outcome.Invalid, Message: message, Advice: advice})
}

// isToken reports whether the token with an ID has the given name or ID. A text in the form of an
// ID never counts as a name, so that no token can take the ID of another as its name.
func isToken(id, nameOrID string) bool {
	if _, isID := tokenName(nameOrID); isID {
		return id == nameOrID
	}
	name, isID := tokenName(id)
	return isID && name == nameOrID
}

// tokenName returns the name in an ID such as "alice.3f9a12c4".
func tokenName(id string) (name string, ok bool) {
	const digits = 8
	dot := len(id) - digits - 1
	if dot < 1 || id[dot] != '.' || strings.Trim(id[dot+1:], "0123456789abcdef") != "" {
		return "", false
	}
	return id[:dot], true
}
