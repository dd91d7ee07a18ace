// Package assist helps people who type cells, at the prompt or in a notebook. It completes and
// describes names, reports whether a cell is complete, checks it before it is submitted, and marks
// errors in the source.
//
// An Assistant checks the unfinished cell with go/types, together with the declarations of its
// namespace and the types of its variables. It never runs code or changes a namespace, and reads no
// large value. All positions are byte offsets.
package assist

import (
	"context"
	"errors"
	"sync"

	"farm/tasks"
)

// store is the part of a farm that an Assistant reads.
type store interface {
	// show returns the declarations of a namespace, and the names and types of its variables.
	show(ctx context.Context, namespace string) (*tasks.NamespaceInfo, error)
	// peek returns the value of a variable for display.
	peek(ctx context.Context, namespace, variable string) (*tasks.Variable, error)
}

type clientStore struct{ client *tasks.Client }

func (s clientStore) show(ctx context.Context, namespace string) (*tasks.NamespaceInfo, error) {
	return s.client.Namespace(namespace).Show(ctx)
}

func (s clientStore) peek(ctx context.Context, namespace, variable string) (*tasks.Variable, error) {
	return s.client.Namespace(namespace).Peek(ctx, variable, maxPeekedJSON)
}

// Assistant serves the cells of one namespace. Each call reads the description of the namespace
// again. If the farm does not answer before the context ends, the call uses the last description.
// An Assistant is safe for concurrent use.
type Assistant struct {
	store     store
	namespace string

	mu        sync.Mutex
	lastInfo  *tasks.NamespaceInfo
	libraries map[string]*library // by engine
}

// New returns an assistant for a namespace, which need not exist.
func New(client *tasks.Client, namespace string) *Assistant {
	return newAssistant(clientStore{client}, namespace)
}

func newAssistant(s store, namespace string) *Assistant {
	return &Assistant{store: s, namespace: namespace, lastInfo: &tasks.NamespaceInfo{Name: namespace}, libraries: map[string]*library{}}
}

// refresh reads the description of the namespace into a.lastInfo, and reports whether it could. The
// caller holds a.mu.
func (a *Assistant) refresh(ctx context.Context) (ok bool) {
	info, err := a.store.show(ctx, a.namespace)
	if errors.Is(err, tasks.ErrNotFound) {
		info, err = &tasks.NamespaceInfo{Name: a.namespace}, nil
	}
	if err == nil {
		a.lastInfo = info
	}
	return err == nil
}

// withLockAndRecover calls f while it holds a.mu, and ignores a panic. If the type checker panics
// on broken code, the user only gets no help.
func (a *Assistant) withLockAndRecover(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer func() { _ = recover() }()
	f()
}
