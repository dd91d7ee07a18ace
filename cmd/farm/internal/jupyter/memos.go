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
	// memosMark follows the notebook's namespace in the name of the namespace that has its memos.
	// Its length is at most that of the ending of a numbered namespace.
	memosMark = engineMark + "mem"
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
	Named   []string `json:"named,omitempty"`   // the targets so far that have no number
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
func readMemos(ctx context.Context, in *tasks.Namespace) (*memos, error) {
	n := &memos{Scattered: map[string]string{}, Inferred: map[string]inferredMemo{}, Maps: map[string]mapMemo{}, Before: map[uint64]uint64{}, Restored: map[uint64]uint64{}}
	var text string
	err := in.Get(ctx, memosVariable, &text)
	if errors.Is(err, tasks.ErrNotFound) {
		return n, nil
	} else if err != nil {
		return nil, err
	}
	if json.Unmarshal([]byte(text), n) != nil || n.Scattered == nil || n.Inferred == nil || n.Maps == nil || n.Before == nil || n.Restored == nil {
		return nil, fmt.Errorf("%w; remove the namespace %s", errDamagedMemos, in.Name())
	}
	return n, nil
}

func (r *run) memos(ctx context.Context) (*memos, error) {
	return readMemos(ctx, r.conn.Namespace(r.name+memosMark))
}

// changeMemos reads, changes and stores the memos.
func (r *run) changeMemos(ctx context.Context, change func(*memos)) error {
	n, err := r.memos(ctx)
	if err != nil {
		return err
	}
	change(n)
	n.Named = n.Named[max(len(n.Named)-maxMemoNames, 0):]
	if len(n.Scattered) > maxMemoNames {
		return fmt.Errorf("%w: a notebook can scatter %d different lists; %%reset forgets them", tasks.ErrLimit, maxMemoNames)
	}
	if len(n.Maps) > maxMemoMaps {
		return fmt.Errorf("%w: a notebook can have %d unfinished jobs of %%map; %%reset ends them", tasks.ErrLimit, maxMemoMaps)
	}
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return r.conn.Namespace(r.name+memosMark).Set(ctx, memosVariable, string(text))
}

// keepVersionsOf keeps only the facts about recent versions of the given namespace. If the memos
// describe a removed namespace with the same name, it forgets all versions.
func (n *memos) keepVersionsOf(info *tasks.NamespaceInfo) {
	other := !n.Created.Equal(info.Created)
	stale := func(version, _ uint64) bool { return other || version+maxMemoVersions < info.Version }
	maps.DeleteFunc(n.Before, stale)
	maps.DeleteFunc(n.Restored, stale)
	maps.DeleteFunc(n.InferredBefore, func(version uint64, _ map[string]inferredMemo) bool { return stale(version, 0) })
	if other {
		n.Created, n.Remote = info.Created, ""
	}
}

// setInferred replaces Inferred. version is the newest version of the namespace, and InferredBefore
// keeps the old content for %undo.
func (n *memos) setInferred(version uint64, inferred map[string]inferredMemo) {
	if maps.Equal(n.Inferred, inferred) {
		return
	}
	if n.InferredBefore == nil {
		n.InferredBefore = map[uint64]map[string]inferredMemo{}
	}
	if n.InferredBefore[version] == nil {
		n.InferredBefore[version] = n.Inferred
	}
	n.Inferred = inferred
}

// inferredAt returns the content that Inferred had at a recent version.
func (n *memos) inferredAt(version uint64) map[string]inferredMemo {
	for _, changed := range slices.Sorted(maps.Keys(n.InferredBefore)) {
		if changed > version {
			return n.InferredBefore[changed]
		}
	}
	return n.Inferred
}
