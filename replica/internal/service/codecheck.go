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

// Before a client starts a job, it asks a node to check the job's code, so that a mistake does not
// fail each task. These are the limits of such checks.
const (
	// MaxCodeChecks is the number of checks that a node makes at the same time. One token gets half
	// of them.
	MaxCodeChecks = 2
	// MaxCodeCheckTime is the time after which a job starts without its check.
	MaxCodeCheckTime = 30 * time.Second
	// maxCachedFindings is the number of results of checks that a node remembers.
	maxCachedFindings = 256
	// maxCachedFindingsBytes is the size of the largest result that a node remembers.
	maxCachedFindingsBytes = 32 << 10
)

// CodeChecker checks the code of a job in another process. Its error is errs.ErrStopping while the
// node does not serve.
type CodeChecker func(context.Context, *api.CheckCode) (*api.Findings, error)

// codeChecks limits the running checks and caches their results, because a service often starts
// many jobs with the same code.
type codeChecks struct {
	check CodeChecker
	turns *memory.Budget[string] // of MaxCodeChecks, shared out by token

	mu    sync.Mutex
	cache map[chunk.Hash]*api.Findings
}

// CheckCodeWith sets the checker. It must precede the first call.
func (s *Service) CheckCodeWith(check CodeChecker) {
	s.codeChecks = &codeChecks{check: check, turns: memory.NewBudget[string](MaxCodeChecks), cache: map[chunk.Hash]*api.Findings{}}
}

// checkCode answers with the findings for some code. If the check itself fails, the answer is only
// a warning, and the job's tasks reveal any errors.
func (s *Service) checkCode(call *route.Call, req *api.CheckCode) {
	release, err := s.codeChecks.turns.Take(s.life.Ctx, call.By, 1)
	if err != nil {
		call.Fail(api.Code_UNAVAILABLE, "the node is stopping")
		return
	}
	defer release()
	if call.DropIfAbandoned() {
		return
	}
	ctx, cancel := context.WithTimeout(s.life.Ctx, MaxCodeCheckTime)
	defer cancel()
	findings, err := s.codeChecks.findings(ctx, req)
	switch {
	case errors.Is(err, errs.ErrStopping):
		call.Fail(api.Code_UNAVAILABLE, "the node is starting or stopping")
		return
	case err != nil:
		findings = warning.NotChecked(fmt.Sprintf("the check has failed on node %s: %v", s.store.ID, err))
	}
	s.send(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Findings{Findings: findings}})
}

// findings checks some code, unless it has the result of an earlier check.
func (c *codeChecks) findings(ctx context.Context, req *api.CheckCode) (*api.Findings, error) {
	key := chunk.HashOf(fmt.Appendf(nil, "%q %q %q %s", req.Engine, req.Call, req.FoldCall, req.Source))
	c.mu.Lock()
	cached := c.cache[key]
	c.mu.Unlock()
	if cached != nil {
		return proto.CloneOf(cached), nil
	}
	findings, err := c.check(ctx, req)
	if err != nil || proto.Size(findings) > maxCachedFindingsBytes {
		return findings, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.cache) == maxCachedFindings {
		clear(c.cache)
	}
	c.cache[key] = proto.CloneOf(findings)
	return findings, nil
}
