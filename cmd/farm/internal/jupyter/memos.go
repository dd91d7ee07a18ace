package jupyter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/tasks"
)

const (
	// memosSuffix follows the notebook's namespace in the name of the namespace that has its memos.
	// It is no longer than the suffix of the last numbered namespace, so it fits wherever that
	// does.
	memosSuffix = engineInfix + "mem"
	// memosVariable is the variable of that namespace: a string with the JSON of the memos.
	memosVariable = "notes"
	// maxMemoVersions is the number of recent versions that the memos describe. farm keeps fewer.
	maxMemoVersions = 100
	// maxMemoNames is the greatest number of lists, and of namespaces, in the memos.
	maxMemoNames = 4 * maxTargets
)

// memos has the facts about earlier cells that magics depend on. The farm keeps them, so a magic
// does the same in a restarted kernel. They have a namespace of their own, so %undo and %who do not
// see them.
type memos struct {
	Targets string   `json:"targets,omitempty"` // the last choice of TARGETS
	Named   []string `json:"named,omitempty"`   // earlier targets other than the numbered namespaces
	// Scattered has, by the name of a list, the TARGETS of its last %scatter. The value is empty if
	// that %scatter has not finished. An entry is dropped when %%px or %push uses other targets.
	Scattered map[string]string `json:"scattered"`
	// Inferred describes the types that %load has declared and the user has not, by variable.
	Inferred map[string]inferredMemo `json:"inferred"`
	// Maps has the jobs of %map whose success no kernel has seen, by the variable for their
	// results.
	Maps map[string]mapMemo `json:"maps,omitempty"`
	// Caches has the variables that a cell has marked with //farm:cache.
	Caches []string `json:"caches,omitempty"`

	// Created identifies the namespace whose versions the following fields describe.
	Created time.Time `json:"created"`
	// For each version that a cell with magics has created, Before has the version before that
	// cell. For each version that %undo has created, Restored has the version with the same
	// content.
	Before   map[uint64]uint64 `json:"before"`
	Restored map[uint64]uint64 `json:"restored"`
	// InferredBefore has the earlier content of Inferred, for each version at which that has
	// changed.
	InferredBefore map[uint64]map[string]inferredMemo `json:"inferredBefore,omitempty"`
	// Remote is the last magic that has changed other namespaces, and RemoteAt the version at that
	// time.
	Remote   string `json:"remote,omitempty"`
	RemoteAt uint64 `json:"remoteAt,omitempty"`
	// RemoteStep has the arguments with which %undo takes that magic back, if it is %%px.
	RemoteStep string `json:"remoteStep,omitempty"`
}

var errDamagedMemos = errors.New("the kernel's notes are damaged")

// readMemos returns the memos of a notebook's namespace. They are empty at first.
func readMemos(ctx context.Context, ns *tasks.Namespace) (*memos, error) {
	memos := &memos{Scattered: map[string]string{}, Inferred: map[string]inferredMemo{}, Maps: map[string]mapMemo{}, Before: map[uint64]uint64{}, Restored: map[uint64]uint64{}}
	var text string
	err := ns.Get(ctx, memosVariable, &text)
	if errors.Is(err, tasks.ErrNotFound) {
		return memos, nil
	} else if err != nil {
		return nil, err
	}
	err = json.Unmarshal([]byte(text), memos)
	hasNullMap := memos.Scattered == nil || memos.Inferred == nil || memos.Maps == nil || memos.Before == nil || memos.Restored == nil
	if err != nil || hasNullMap {
		return nil, fmt.Errorf("%w; remove the namespace %s", errDamagedMemos, ns.Name())
	}
	return memos, nil
}

func (r *run) memos(ctx context.Context) (*memos, error) {
	return readMemos(ctx, r.conn.Namespace(r.currentNamespace+memosSuffix))
}

// changeMemos reads, changes and stores the memos.
func (r *run) changeMemos(ctx context.Context, change func(*memos)) error {
	memos, err := r.memos(ctx)
	if err != nil {
		return err
	}
	change(memos)
	memos.Named = memos.Named[max(len(memos.Named)-maxMemoNames, 0):] // keep the newest
	if len(memos.Scattered) > maxMemoNames {
		return fmt.Errorf("%w: a notebook can scatter %d different lists; %%reset forgets them", tasks.ErrLimit, maxMemoNames)
	}
	if len(memos.Maps) > maxMemoMaps {
		return fmt.Errorf("%w: a notebook can have %d unfinished jobs of %%map; %%reset ends them", tasks.ErrLimit, maxMemoMaps)
	}
	text, err := json.Marshal(memos)
	if err != nil {
		return err
	}
	return r.conn.Namespace(r.currentNamespace+memosSuffix).Set(ctx, memosVariable, string(text))
}

// keepVersionsOf keeps only the facts about recent versions of the given namespace. If the memos
// describe a removed namespace with the same name, it forgets all versions.
func (m *memos) keepVersionsOf(info *tasks.NamespaceInfo) {
	recreated := !m.Created.Equal(info.Created)
	stale := func(version, _ uint64) bool { return recreated || version+maxMemoVersions < info.Version }
	maps.DeleteFunc(m.Before, stale)
	maps.DeleteFunc(m.Restored, stale)
	maps.DeleteFunc(m.InferredBefore, func(version uint64, _ map[string]inferredMemo) bool { return stale(version, 0) })
	if recreated {
		m.Created = info.Created
		m.Remote = ""
	}
}

// setInferred replaces Inferred. version is the newest version of the namespace, and InferredBefore
// keeps the old content for %undo.
func (m *memos) setInferred(version uint64, inferred map[string]inferredMemo) {
	if maps.Equal(m.Inferred, inferred) {
		return
	}
	if m.InferredBefore == nil {
		m.InferredBefore = map[uint64]map[string]inferredMemo{}
	}
	if m.InferredBefore[version] == nil {
		m.InferredBefore[version] = m.Inferred
	}
	m.Inferred = inferred
}

// inferredAt returns the content that Inferred had at a recent version.
func (m *memos) inferredAt(version uint64) map[string]inferredMemo {
	for _, changedAt := range slices.Sorted(maps.Keys(m.InferredBefore)) {
		if changedAt > version {
			return m.InferredBefore[changedAt]
		}
	}
	return m.Inferred
}
