package service

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/chunk"
	"farm/internal/work/warning"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
)

// Limits of the checks of the code of jobs.
const (
	// MaxCodeChecks is the number of checks that a node makes at the same time. One token gets half
	// of them.
	MaxCodeChecks = 2
	// MaxCodeCheckTime is the time after which a job starts without its check.
	MaxCodeCheckTime = 30 * time.Second
	// maxKnownCodes is the number of results of checks that a node remembers. Each has at most
	// maxKnownBytes.
	maxKnownCodes, maxKnownBytes = 256, 32 << 10
)

// CodeChecker checks the code of a job in another process. Its error is errs.ErrStopping while the
// node does not serve.
type CodeChecker func(context.Context, *api.CheckCode) (*api.Findings, error)

// codeChecks is the state of these checks. A service often starts many jobs with the same code.
type codeChecks struct {
	check CodeChecker
	turns *memory.Budget[string] // by token

	mu    sync.Mutex
	known map[chunk.Hash]*api.Findings
}

// CheckCodeWith sets the checker. It must precede the first call.
func (n *Service) CheckCodeWith(check CodeChecker) {
	n.codeChecks = &codeChecks{check: check, turns: memory.NewBudget[string](MaxCodeChecks), known: map[chunk.Hash]*api.Findings{}}
}

// checkCode answers with the findings for some code. If the check itself fails, the answer is only
// a warning, and the job's tasks reveal any errors.
func (n *Service) checkCode(c *route.Call, q *api.CheckCode) {
	release, err := n.codeChecks.turns.Take(n.life.Ctx, c.By, 1)
	if err != nil {
		c.Fail(api.Code_UNAVAILABLE, "the node is stopping")
		return
	}
	defer release()
	if c.DropIfAbandoned() {
		return
	}
	ctx, cancel := context.WithTimeout(n.life.Ctx, MaxCodeCheckTime)
	defer cancel()
	findings, err := n.codeChecks.findings(ctx, q)
	switch {
	case errors.Is(err, errs.ErrStopping):
		c.Fail(api.Code_UNAVAILABLE, "the node is starting or stopping")
		return
	case err != nil:
		findings = warning.NotChecked(fmt.Sprintf("the check has failed on node %s: %v", n.store.ID, err))
	}
	n.send(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Findings{Findings: findings}})
}

// findings checks some code, unless it has the result of an earlier check.
func (k *codeChecks) findings(ctx context.Context, q *api.CheckCode) (*api.Findings, error) {
	key := chunk.HashOf(fmt.Appendf(nil, "%q %q %q %s", q.Engine, q.Call, q.FoldCall, q.Source))
	k.mu.Lock()
	known := k.known[key]
	k.mu.Unlock()
	if known != nil {
		return proto.CloneOf(known), nil
	}
	findings, err := k.check(ctx, q)
	if err != nil || proto.Size(findings) > maxKnownBytes {
		return findings, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.known) == maxKnownCodes {
		clear(k.known)
	}
	k.known[key] = proto.CloneOf(findings)
	return findings, nil
}
