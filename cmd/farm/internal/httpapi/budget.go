package httpapi

import (
	"context"
	"errors"
	"net/http"
	"time"

	"farm/internal/base/memory"
)

// Budgets limit the memory that requests use, and the number of expensive requests that run at the
// same time. A request takes from a budget before it uses the resource. One token gets at most half
// of each budget, so neither its slow nor its large requests hold up other tokens.

// The budgets of a node.
const (
	// MaxRequestMemory is the memory for the large requests that a node decodes and hands to the
	// farm.
	MaxRequestMemory = 384 << 20
	// MaxSmallRequestMemory is the memory for the requests that need at most smallRequestMemory, so
	// that they never wait behind a large one.
	MaxSmallRequestMemory = 128 << 20
	// MaxTransfers is the number of archives that a node receives at the same time, and the number
	// of archives, tables and arrays that it sends.
	MaxTransfers = 8
	// MaxReaders is the number of variables and pages of results that a node holds for answers at
	// the same time.
	MaxReaders = 8
	// MaxLookups is the number of tasks and of pages of lists that a node holds for answers at the
	// same time.
	MaxLookups = 32
	// MaxResultMemory is the memory for the results of tasks that are on their way.
	MaxResultMemory = 384 << 20
	// MaxBudgetWait is the time for which a request waits for its turn.
	MaxBudgetWait = 30 * time.Second

	// A budget of memory is at most the node's memory divided by memoryParts, or by
	// smallMemoryParts for small requests.
	memoryParts, smallMemoryParts = 4, 16

	smallRequestMemory = 2 << 20 // bytes of memory up to which a request is small
	// memoryPerResultByte is the number of copies of a result between its chunks and the answer.
	memoryPerResultByte = 5
)

// budgets are shared by all requests.
type budgets struct {
	memory, smallMemory                  *namedBudget // bytes for the bodies of requests
	results, values                      *namedBudget // bytes for answers
	uploads, downloads, readers, lookups *namedBudget // numbers of requests
}

func newBudgets() *budgets {
	maxMemory := memory.PartOfLimit(memoryParts)
	return &budgets{
		memory:      newNamedBudget(min(MaxRequestMemory, maxMemory), "memory for large requests"),
		smallMemory: newNamedBudget(min(MaxSmallRequestMemory, memory.PartOfLimit(smallMemoryParts)), "memory for small requests"),
		uploads:     newNamedBudget(MaxTransfers, "room to receive archives"),
		downloads:   newNamedBudget(MaxTransfers, "room to send files"),
		readers:     newNamedBudget(MaxReaders, "room to read variables and results"),
		lookups:     newNamedBudget(MaxLookups, "room to read tasks and lists"),
		results:     newNamedBudget(min(MaxResultMemory, maxMemory), "memory for the results of tasks"),
		values:      newNamedBudget(maxMemory, "memory for variables and pages of results"),
	}
}

// namedBudget is a budget with a name for errors.
type namedBudget struct {
	name   string
	budget *memory.Budget[tokenKey]
}

func newNamedBudget(size int64, what string) *namedBudget {
	return &namedBudget{what, memory.NewBudget[tokenKey](size)}
}

// take waits until a token can have an amount of the budget. A larger amount than the token's share
// counts as that share. release can be called repeatedly.
func (b *namedBudget) take(ctx context.Context, token tokenKey, amount int64) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, MaxBudgetWait)
	defer cancel()
	release, err = b.budget.Take(ctx, token, amount)
	switch {
	case errors.Is(err, memory.ErrShareUsed):
		return nil, refuse(http.StatusServiceUnavailable, "other requests of this token use its share of the node's %s; try again, or use another node", b.name)
	case err != nil:
		return nil, refuse(http.StatusServiceUnavailable, "other requests use the node's %s; try again, or use another node", b.name)
	}
	return release, nil
}

// reserveResult waits for the memory that the result of a task needs until the request ends.
func (c *call) reserveResult(size int64) error { return c.reserveAnswer(c.budgets.results, size) }

// reserveValue is reserveResult for a variable, or for a result in a page.
func (c *call) reserveValue(size int64) error { return c.reserveAnswer(c.budgets.values, size) }

// reserveAnswer replaces the request's reservation for its answer by one for a value of size bytes.
// A small value needs no reservation, and leaves an earlier reservation in place.
func (c *call) reserveAnswer(budget *namedBudget, size int64) error {
	if size <= smallValueBytes {
		return nil
	}
	c.dropResult()
	release, err := budget.take(c.r.Context(), c.token, size*memoryPerResultByte)
	c.releaseResult = release
	return err
}

// dropResult gives the memory of reserveAnswer back.
func (c *call) dropResult() {
	if c.releaseResult != nil {
		c.releaseResult()
	}
}
